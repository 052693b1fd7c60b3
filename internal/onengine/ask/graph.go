package ask

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/onengine/infer"
	"github.com/millrace/millrace/internal/question"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

// sourceName is the name of a guessed source. stepPrefix keeps a query's operators apart from a file's.
const (
	sourceName = "rows"
	stepPrefix = "query:"
)

// build plans the query for its present guess. Only the source's declaration is YAML, and it sees no variable.
func (p *Plan) build() error {
	s, err := p.source.WithTypes(p.settings.Types)
	if err != nil {
		return question.Invalid("schema", "%v", err)
	}
	s.Path = cmp.Or(p.pipe, s.Path)
	in := question.Input{Filter: s.Filter}
	if s.Time != nil {
		in.Time = s.Time.Text()
	}
	if s.Format == "lines" {
		p.addFields(s, &in)
	}
	p.declared, p.times = s, newTimeWatch()
	if p.topic != nil {
		p.declareTopic(s, &in)
	}
	err = p.parseSource(s, in)
	if faults, ok := errors.AsType[spec.Errors](err); ok {
		return question.Errorf(BadQuery, "cannot read %s: %s", p.q.Source, faults[0].Msg)
	}
	return err
}

// parseSource sets graph and chain for the rows of s.
func (p *Plan) parseSource(s *infer.Source, in question.Input) error {
	read := func() *infer.Source {
		untimed := *s // an event time would cost every query its column, and fail the rows without one
		untimed.Time = nil
		if in.Sieve != nil && in.Sieve.Key != nil {
			untimed.Key = nil
		}
		return &untimed
	}
	parse := func(s *infer.Source) error {
		return p.parse("the source", p.declaration(s), dsl.Catalog{Getenv: s.Getenv}, sourceName, func(dsl.Edge) question.Input { return in })
	}
	if p.sink() == nil {
		return parse(read())
	}
	versions, err := p.planVersions(read())
	if err != nil {
		return err
	}
	p.planLacking(s, versions, &in)
	if err := parse(loosened(read(), p.mayLack)); err != nil {
		return err
	}
	readByVersion(sourceOf(p.graph).Source, versions, p.topic.byRecordKey && !p.q.Records)
	return nil
}

// addFields adds those fields of a log's lines that the query needs, since each costs a regular expression.
func (p *Plan) addFields(s *infer.Source, in *question.Input) {
	if name := s.FreeName("time"); in.Time != "" && p.names(name) {
		in.Fields = append(in.Fields, [2]string{name, in.Time})
	}
	for _, c := range s.Columns {
		if c.Expr != "" && p.names(c.Name()) {
			in.Fields = append(in.Fields, [2]string{c.Name(), c.Expr})
		}
	}
}

// names reports whether the query may show or use a column.
func (p *Plan) names(column string) bool { return p.q.ShowsAll() || p.q.Mentions(column) }

// parse sets graph and chain. describe returns what the graph does not know of the component's rows.
func (p *Plan) parse(name string, text []byte, catalog dsl.Catalog, component string, describe func(dsl.Edge) question.Input) (err error) {
	then := func(from dsl.Edge, table *operators.Table, eventTime bool) (nodes []*dsl.Node, err error) {
		in := describe(from)
		in.Schema = from.Schema()
		in.Table = table
		in.EventTime = eventTime
		if p.q.From != "" || p.q.To != "" {
			in.Watch = p.times.observe
		}
		if p.chain, err = question.Plan(p.q, p.settings, in); err != nil {
			return nil, err
		}
		if t := p.chain.Table; t != nil && t.Key == nil {
			return nil, question.Errorf(BadQuery, "%s is a table without a key, whose rows cannot be listed; group them with %s", component, p.spell("by", "COLUMNS"))
		}
		for _, s := range p.chain.Steps {
			nodes = append(nodes, &dsl.Node{Name: stepPrefix + s.Name, Verb: s.Verb, Config: s.Config, Op: s.Plan})
		}
		return nodes, nil
	}
	if p.graph, err = dsl.ParseUpTo(name, text, catalog, dsl.UpTo{From: component, Source: p.configure, Then: then}); err != nil {
		return err
	}
	for _, n := range p.graph.Nodes {
		if n.Kind == dsl.Source && p.env.Follow && p.pipe != "" {
			n.Source.Bounded = false // it ends with the pipe, but results must not wait for that
		}
	}
	o := &p.graph.Options
	o.StateMemory = cmp.Or(p.env.StateMemory, o.StateMemory)
	if p.env.Follow {
		o.EpochMin = o.EpochMax // nobody reads faster
	}
	return nil
}

// configure makes a source end with what it holds now, unless the query follows it.
func (p *Plan) configure(n *dsl.Node) error {
	switch n.Verb {
	case "topic":
		if !p.env.Follow {
			n.Config.Values["end"] = spec.Value{Set: true, Text: "latest"}
		}
	case "file", "s3":
		if !p.env.Follow || p.source != nil {
			n.Config.Values["follow"] = spec.Value{Bool: p.env.Follow && p.pipe == ""}
		}
	default:
		return question.Errorf(BadQuery, "a query reads only topics, files and S3, but the source %s is of the type %s; "+
			"run the pipeline with a topic sink, and query that as PIPELINE:NAME", n.Name, n.Verb)
	}
	if p.source != nil && p.source.Guessed() {
		var guessed []string
		for _, c := range p.guessedColumns() {
			guessed = append(guessed, c.Name())
		}
		codec.MarkGuessed(n.Format.Config, guessed, p.q.ShowsAll())
	}
	return nil
}

// Component plans a query of a component in a pipeline file, whose name is q.Source and which holds text.
// Errors in the file are spec.Errors.
func Component(q Query, text []byte, name string, env Env) (*Plan, error) {
	p, err := newPlan(q, env)
	if err = cmp.Or(err, onlyForTopics(q)); err != nil {
		return nil, err
	}
	if q.Schema != nil {
		return nil, question.Invalid("schema", "%s declares its columns; change them there", q.Source)
	}
	p.times = newTimeWatch()
	carried := carriedTime(q.Source, text, name)
	err = p.parse(q.Source, text, dsl.Catalog{}, name, func(from dsl.Edge) question.Input {
		in := describeComponent(from)
		in.Time = cmp.Or(carried, in.Time)
		return in
	})
	if err == nil && q.Zone == "" && p.graph.Zone.String() != "UTC" {
		q.Zone = p.graph.Zone.String()
		return Component(q, text, name, env)
	}
	return p, err
}

// carriedTime returns the column that would date a sink of a component, or "" if that would be a guess.
func carriedTime(file string, text []byte, component string) string {
	g, err := dsl.ParseUpTo(file, text, dsl.Catalog{}, dsl.UpTo{From: component, Source: func(*dsl.Node) error { return nil }, Then: noSteps})
	if err != nil {
		return "" // the query's own plan reports it
	}
	r := g.Results(g.Nodes[slices.IndexFunc(g.Nodes, func(n *dsl.Node) bool { return n.Kind == dsl.Sink && n.Name == dsl.RowsSink })])
	if r.Guessed {
		return ""
	}
	return r.Time
}

func noSteps(dsl.Edge, *operators.Table, bool) ([]*dsl.Node, error) { return nil, nil }

// describeComponent looks upstream for the order of a component's windows, and for an expression that gives the time.
func describeComponent(from dsl.Edge) (in question.Input) {
	has := func(name string) bool { return from.Schema().Index(name) >= 0 }
	for n := from.From; ; n = n.Inputs[0][0].From {
		switch {
		case n.Kind == dsl.Source:
			if t := n.EventTime; t != nil {
				in.Time = cmp.Or(t.Field, t.Expr.Text)
			}
			return in
		case n.Op.Key != nil && has(question.WindowStart):
			in.Time = question.WindowStart
			in.Order = slices.DeleteFunc(append([]string{in.Time}, n.Op.Key[0]...), func(name string) bool { return !has(name) })
			return in
		}
	}
}

// Graph returns what the plan runs.
func (p *Plan) Graph() *dsl.Graph { return p.graph }
