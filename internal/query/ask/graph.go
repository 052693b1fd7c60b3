package ask

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/query/versioned"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

// sourceName is the name of a guessed source, except in SQL.
const sourceName = "rows"

// build plans the query for its present guess. Only the source's declaration is YAML, and it sees no variable.
func (p *Plan) build() error {
	err := p.buildGraph()
	if (err != nil || p.dependsOnOrder()) && p.restoreTables() {
		err = p.buildGraph()
	}
	if err != nil && len(p.inputs()) > 1 && p.buildWithAllKeys() {
		return nil
	}
	return err
}

func (p *Plan) buildGraph() error {
	switch {
	case p.selection != nil:
		return p.buildSelect()
	case (p.settings.Format != "" || len(p.settings.Options) > 0) && !p.several && (p.source == nil || !p.source.Guessed()) && (p.topic == nil || !p.topic.empty):
		return question.Errorf(question.BadQuery, "the format of %s is not guessed, so it takes no input-format, input-option, header or delimiter", p.q.Source)
	case p.file != nil:
		p.times = newTimeWatch()
		return p.parse(p.q.Source, p.file, componentCatalog)
	}
	if err := p.buildSource(true); err != nil || p.chain.Timed || p.q.Zone != "" || !p.showsTimeAsWritten() {
		return err
	}
	return p.buildSource(false)
}

// showsTimeAsWritten reports whether the query reads a column of the source's time, and could do so with another type.
func (p *Plan) showsTimeAsWritten() bool {
	s := p.source
	return s.HasNotations() && slices.ContainsFunc(p.guessedColumns(), func(c *infer.Column) bool {
		return s.InEventTime(c) && p.reads(c) && s.TypeFor(c, p.useOf(c)) != c.Type
	})
}

// buildSource is build for a file or a topic, with or without its guessed time.
func (p *Plan) buildSource(timed bool) error {
	if p.source.Cut && p.showsAll() && p.settings.Limit > 0 {
		return p.tooManyColumns()
	}
	s, err := p.source.WithFolders(p.names).WithTypes(append(p.guessedTypes(timed), p.settings.Types...))
	if err != nil {
		return question.Invalid("schema", "%v", err)
	}
	s.Columns = p.withPresence(s)
	if !timed {
		s.Time = nil
	}
	s.Path = cmp.Or(p.pipe, s.Path)
	in := question.Input{Filter: s.Filter}
	p.totals = nil
	if p.sumsLive() {
		p.planLiveTotals(&in)
	}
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
		return question.Errorf(question.BadQuery, "cannot read %s: %s", p.q.Source, faults[0].Msg)
	}
	return err
}

// tooManyColumns refuses a query of all columns, since the guess has only the first ones.
func (p *Plan) tooManyColumns() error {
	remedy := "name those that you need in place of *"
	if p.sql == nil {
		remedy = "choose some with " + p.spell("select", "COLUMNS")
	}
	if p.source.Format != "csv" {
		remedy += ", and declare later ones with " + p.spellTypes("NAME: TYPE")
	}
	return question.Errorf(question.BadQuery, "%s has more than %d columns, so the answer would lack some; %s", p.q.Source, len(p.source.Columns), remedy)
}

// parseSource sets graph and chain for the rows of s.
func (p *Plan) parseSource(s *infer.Source, in question.Input) error {
	read := func() *infer.Source {
		untimed := *s // an event time would cost every query its column, and fail the rows without one
		untimed.Time = nil
		if in.Sieve != nil && in.Sieve.Key != nil || p.readsTableAsStream() {
			untimed.Key = nil
		}
		return &untimed
	}
	parse := func(s *infer.Source) error {
		p.decoded = s
		p.rowsOf = func(dsl.Edge) question.Input { return in }
		return p.parse("the source", p.declaration(p.entry(s)), dsl.Catalog{Getenv: s.Getenv})
	}
	if p.sink() == nil {
		return parse(read())
	}
	versions, err := p.planVersions(read())
	if err != nil {
		return err
	}
	p.planLacking(s, versions, &in)
	p.versions = versions
	return parse(loosened(read(), p.mayLack))
}

// addFields adds those fields of a log's lines that the query needs, since each costs a regular expression.
func (p *Plan) addFields(s *infer.Source, in *question.Input) {
	if name := s.FreeName("time"); in.Time != "" && p.names(name) {
		in.Fields = append(in.Fields, [2]string{name, in.Time})
	}
	for _, c := range s.Columns {
		switch {
		case c.Expr == "" || !p.names(c.Name()):
		case p.setsType(c):
			in.Fields = append(in.Fields, [2]string{c.Name(), c.Expr})
		default:
			in.Fields = append(in.Fields, [2]string{c.Name(), s.ExprFor(c, p.useOf(c))})
		}
	}
}

// names reports whether the query may show or use a column.
func (p *Plan) names(column string) bool { return p.showsAll() || p.mentions(column) }

// showsAll reports whether the query may use columns without naming them.
func (p *Plan) showsAll() bool {
	if p.sql != nil {
		return p.sql.star
	}
	return p.q.ShowsAll()
}

func (p *Plan) mentions(column string) bool {
	return p.q.Mentions(column) || p.sql != nil && p.sql.mentions(column)
}

// parse sets graph and chain.
func (p *Plan) parse(name string, text []byte, catalog dsl.Catalog) (err error) {
	if p.graph, err = dsl.ParseUpTo(name, text, catalog, dsl.UpTo{From: p.name, Source: p.configure, Then: p.planSteps, StateMemory: p.env.DefaultMemory}); err != nil {
		return err
	}
	p.adapt(p.graph)
	return nil
}

// planSteps sets chain, and returns its operators.
func (p *Plan) planSteps(from dsl.Edge, table *operators.Table, eventTime bool) (nodes []*dsl.Node, err error) {
	in := p.rowsOf(from)
	in.Schema = from.Schema()
	in.Table = table
	if p.readsTableAsStream() {
		in.FinalOf = &operators.Table{Key: p.declared.Key}
	}
	in.EventTime = eventTime
	in.Exact = p.canKeepValues()
	in.Present = p.present(cmp.Or(strings.TrimSpace(p.q.Time), in.Time), in.Schema)
	if open := p.openColumns(); open != nil || p.q.From != "" || p.q.To != "" || p.guessesTime() && p.source.TimeInDoubt(true) {
		in.Watched = slices.Concat(in.Watched, open)
		in.Watch = p.times.observe
	}
	plan := question.Plan
	if p.sql != nil {
		plan = question.PlanRows
		if !p.sql.star { // nothing shows them, and one can be the table's key
			in.Hidden = nil
		}
	}
	if p.chain, err = plan(p.withConversions(), p.settings, in); err != nil {
		return nil, err
	}
	if t := p.chain.Table; t != nil && t.Key == nil {
		return nil, question.Errorf(question.BadQuery, "%s is a table without a key, whose rows cannot be listed; group them with %s", p.name, p.spell("by", "COLUMNS"))
	}
	for _, s := range p.chain.Steps {
		nodes = append(nodes, &dsl.Node{Name: p.stepPrefix() + s.Name, Verb: s.Verb, Config: s.Config, Op: s.Plan})
	}
	return nodes, nil
}

// stepPrefix keeps the operators of chain apart from a file's, and from those of other inputs.
func (p *Plan) stepPrefix() string {
	if p.several {
		return "query:" + p.name + ":"
	}
	return "query:"
}

// adapt makes those changes to a graph with the plan's source that a pipeline file cannot express.
func (p *Plan) adapt(g *dsl.Graph) {
	if p.env.Follow && p.pipe != "" {
		p.sourceIn(g).Bounded = false // it ends with the pipe, but results must not wait for that
	}
	switch {
	case p.versions == nil:
	case p.topic.holds:
		p.topic.readHeld(p.sourceIn(g))
	default:
		versioned.Read(p.sourceIn(g), p.versions, p.topic.byRecordKey && !p.q.Records)
	}
	p.filterKeys(g)
	o := &g.Options
	o.StateMemory = cmp.Or(p.env.StateMemory, o.StateMemory)
	if p.env.Follow {
		o.EpochMin = o.EpochMax // nobody reads faster
	}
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
		return question.Errorf(question.BadQuery, "a query reads only topics, files and S3, but the source %s is of the type %s; "+
			"run the pipeline with a topic sink, and query that as PIPELINE:NAME", n.Name, n.Verb)
	}
	if p.source != nil && p.source.Guessed() {
		p.watch().Apply(n.Format.Config)
	}
	return nil
}

// watch returns what the decoders must report, because the guess does not cover it.
func (p *Plan) watch() notation.Watch {
	w := notation.Watch{Unseen: maps.Clone(p.unseen), EmptyRows: p.source.LeavesOutEmptyRows(), Row: p.wholeRow}
	if w.Unseen == nil {
		w.Unseen = maps.Clone(p.altered)
		whole := p.showsAll()
		for _, c := range p.guessedColumns() {
			if !p.skips(c) && !p.useOf(c).OnlyQuantity() { // or 007 is 7
				w.Guessed = append(w.Guessed, c.Name())
			}
			whole = whole || p.usesWhole(c.Path[:len(c.Path)-1])
		}
		w.NewFields = whole && p.wholeRow == ""
	}
	if p.source.HasEmptyField() && p.showsAll() {
		w.Unseen[""] |= notation.Member
	}
	p.watchTotals(&w)
	return w
}

// Component plans a query of a component in a pipeline file, whose name is q.Source and which holds text.
// Errors in the file are spec.Errors.
func Component(q Query, text []byte, name string, env Env) (*Plan, error) {
	p, err := newPlan(q, env)
	if err = cmp.Or(err, onlyForTopics(q)); err != nil {
		return nil, err
	}
	return p, p.openComponent(text, name)
}

// componentCatalog is for a pipeline file on the command line. No other text of a query can use files.
var componentCatalog = dsl.Catalog{ReadFile: dsl.ReadFile}

func (p *Plan) openComponent(text []byte, name string) error {
	if p.q.Schema != nil {
		return question.Invalid("schema", "%s declares its columns; change them there", p.q.Source)
	}
	p.file, p.name = append([]byte{}, text...), name
	carried := carriedTime(p.q.Source, text, name)
	p.rowsOf = func(from dsl.Edge) question.Input {
		in := describeComponent(from)
		in.Time = cmp.Or(carried, in.Time)
		return in
	}
	if err := p.build(); err != nil || p.q.Zone != "" || p.graph.Zone.String() == "UTC" {
		return err
	}
	return cmp.Or(p.setZone(p.graph.Zone.String()), p.build())
}

// carriedTime returns the column that would date a sink of a component, or "" if that would be a guess.
func carriedTime(file string, text []byte, component string) string {
	g, err := dsl.ParseUpTo(file, text, componentCatalog, dsl.UpTo{From: component, Source: func(*dsl.Node) error { return nil }, Then: noSteps})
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
				in.Time = cmp.Or(t.Field, t.Column, t.Expr.Text)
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
