package ask

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/db/pgcatalog"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// selectName is the name of the operator that a SELECT becomes.
const selectName = "query"

// selection is what only the plan of a whole SELECT has.
type selection struct {
	inputs  []*Plan
	reads   map[*syntax.Source]string // the name of each source's input
	now     time.Time                 // zero if the query follows
	limit   int64                     // the parameter, which applies after the statement's own
	nested  bool                      // operators apply the statement's order and limit, as they do a subquery's
	changes bool                      // the answer is the changes of a table, which mean nothing without its key
	result  *sql.Result               // set by build

	relations map[string]*pgcatalog.Rows // those of the catalog that it reads, by the names of their nodes
}

// Select plans q.SQL. local has those sources in single quotes that are outside the log, by their text. It reads no other file.
func Select(ctx context.Context, q Query, local map[string]Local, env Env) (*Plan, error) {
	p, err := newPlan(q, env)
	if err != nil {
		return nil, err
	}
	catalog := p.newCatalog(ctx)
	if p.sql, err = parse(q, env.Session, catalog); err != nil {
		return nil, err
	}
	p.name = selectName
	p.selection = &selection{reads: map[*syntax.Source]string{}, limit: p.settings.Limit}
	if !env.Follow {
		p.selection.now = time.Now()
	}
	if err := p.openRelations(catalog); err != nil {
		return nil, err
	}
	if err := p.openInputs(ctx, local); err != nil {
		return nil, err
	}
	if err := p.settle(ctx); err != nil {
		return nil, p.explainRefusal(err)
	}
	return p, nil
}

// buildSelect is build for a whole SELECT. The statement never passes through YAML.
func (p *Plan) buildSelect() (err error) {
	s := p.selection
	for _, in := range s.inputs { // their steps count rows, so each graph needs its own
		if s.result == nil && in.topic != nil && in.topic.asStream { // it is as it was opened
			continue
		}
		if err := in.build(); err != nil {
			return err
		}
		in.castNumerals()
	}
	prompt := &sql.Prompt{Statement: p.sql.tree, Inputs: s.reads, Now: s.now, Client: p.env.Session != nil, SkipErrors: p.q.SkipErrors}
	prompt.DayFirst = prompt.Client && p.env.Session.DayFirst
	if s.nested {
		prompt.Statement = asSubquery(p.sql.tree)
	}
	configure := func(n *dsl.Node) error {
		if s.relations[n.Name] != nil {
			return p.configure(n)
		}
		return s.inputOf(n).configure(n)
	}
	then := func(from dsl.Edge, table *operators.Table, eventTime bool) ([]*dsl.Node, error) {
		if prompt.Result == nil && s.relations[from.From.Name] != nil {
			return nil, nil
		}
		if prompt.Result == nil {
			return s.inputOf(from.From).planSteps(from, table, eventTime)
		}
		s.result = prompt.Result
		return nil, p.planAnswer(from.Schema(), table)
	}
	name, text, catalog := p.declareInputs()
	if p.graph, err = dsl.ParseUpTo(name, text, catalog, dsl.UpTo{From: p.name, SQL: prompt, Source: configure, Then: then, StateMemory: p.env.DefaultMemory}); err != nil {
		return p.sql.explain(err)
	}
	p.adapt(p.graph)
	s.readRelations(p.graph)
	var chains []*question.Chain
	for _, in := range s.inputs {
		in.adapt(p.graph)
		chains = append(chains, in.chain)
	}
	return p.settings.CheckMatched(chains...)
}

// asSubquery returns SELECT * FROM (s).
func asSubquery(s *syntax.Statement) *syntax.Statement {
	all := s.Query.Span
	outer := *s
	outer.Query = &syntax.Query{Span: all, Select: &syntax.Select{
		Span:  all,
		Items: []syntax.Item{{Expr: &syntax.Expr{Span: all, Kind: syntax.Star}}},
		From:  &syntax.Table{Span: all, Query: s.Query},
	}}
	return &outer
}

// declareInputs returns the pipeline that the statement continues.
func (p *Plan) declareInputs() (name string, text []byte, _ dsl.Catalog) {
	entries := p.selection.declareRelations()
	for _, in := range p.inputs() {
		if in.file != nil {
			return in.q.Source, in.file, componentCatalog
		}
		entries = append(entries, in.entry(in.decoded))
	}
	return "the sources", p.declaration(entries...), dsl.Catalog{Getenv: p.selection.getenv}
}

// getenv knows only the variables of the inputs' declarations.
func (s *selection) getenv(name string) (string, bool) {
	for _, in := range s.inputs {
		if value, ok := in.source.Getenv(name); ok {
			return value, true
		}
	}
	return "", false
}

// inputOf returns the input that has declared a node.
func (s *selection) inputOf(n *dsl.Node) *Plan {
	name, _, _ := strings.Cut(n.Name, ".")
	return s.inputs[slices.IndexFunc(s.inputs, func(in *Plan) bool { return in.name == name || !in.several })]
}

// planAnswer sets chain and the limit, from the rows of the statement's last part.
func (p *Plan) planAnswer(rows *columnar.Schema, table *operators.Table) (err error) {
	result := p.selection.result
	c := &question.Chain{Table: table, Stated: len(result.Order)}
	shown := len(rows.Columns)
	if !p.selection.changes {
		for _, name := range result.Hidden { // they come last
			shown -= len(rows.Find(name))
		}
	}
	if c.Answer, err = columnar.NewSchema(rows.Columns[:shown]...); err != nil {
		return err
	}
	for _, o := range result.Order {
		c.Order = append(c.Order, question.Term{Column: rows.Index(o.Column), Descending: o.Desc, NullsFirst: o.NullsFirst})
	}
	if table != nil {
		for _, name := range table.Key { // it also breaks ties, so that answers repeat
			c.Key = append(c.Key, rows.Index(name))
			c.Order = append(c.Order, question.Term{Column: rows.Index(name)})
		}
	} else if slices.ContainsFunc(p.inputs(), (*Plan).readsTableAsStream) { // or each update would move its row to the end
		for column := range shown {
			c.Order = append(c.Order, question.Term{Column: column})
		}
	}
	for _, note := range result.Notes {
		c.Notes = append(c.Notes, note.Error())
	}
	p.chain, p.settings.Limit = c, p.selection.limit
	if result.Limit >= 0 {
		p.settings.Limit = min(p.settings.Limit, result.Limit)
	}
	return nil
}

// classify is Plan.classify, by the input that has failed, or else the first in the log.
func (s *selection) classify(err error) error {
	topics := slices.DeleteFunc(slices.Clone(s.inputs), func(in *Plan) bool { return in.topic == nil })
	if len(topics) == 0 {
		return err
	}
	failed, _ := errors.AsType[connector.SourceError](err)
	named := slices.IndexFunc(topics, func(in *Plan) bool { return in.name == failed.Source })
	return topics[max(named, 0)].classify(err)
}
