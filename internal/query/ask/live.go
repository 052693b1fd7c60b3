package ask

import (
	"math"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

// This file prepares a query that cannot start again for values that its sample lacks.

// wholeRow is the column that has each object of JSON as it is written.
const wholeRow = "record_json"

// allowFractions reads numbers as floats wherever the rows so far would give the same answer.
func (p *Plan) allowFractions() error {
	for _, in := range p.inputs() {
		if in.source == nil || !in.source.Live || p.env.Typed {
			continue
		}
		for _, c := range in.guessedColumns() {
			narrow, wide := in.source, in.source.WithFractions(c)
			if wide == nil || !in.reads(c) || p.sql != nil && p.sql.mayTruncate && in.computesWith(c) {
				continue
			}
			before := p.Schema()
			in.source = wide
			if p.build() == nil && slices.EqualFunc(before.Columns, p.Schema().Columns, printsAlike) {
				p.watchRounding(before, in.spellTypes(c.Name()+": "+c.Type.Values()))
				continue
			}
			in.source = narrow
			if err := p.build(); err != nil {
				return err
			}
		}
	}
	return nil
}

// watchRounding records the answer's integers that have become floats, and the parameter that prevents that.
func (p *Plan) watchRounding(before *columnar.Schema, parameter string) {
	if p.exactWith == nil {
		p.exactWith = map[int]string{}
	}
	for i, c := range p.Schema().Columns {
		if c.Type.Kind != before.Columns[i].Type.Kind {
			p.exactWith[i] = parameter
		}
	}
}

// checkRounding fails at a sum or product that an integer would hold exactly, and a float may not.
func (p *Plan) checkRounding(b *columnar.Batch) error {
	for i, parameter := range p.exactWith {
		values, isFloat := b.Cols[i].(*array.Float64) // unless a survey has changed it since
		for row := range b.Selected() {
			if isFloat && values.IsValid(int(row)) && math.Abs(values.Value(int(row))) >= 1<<53 {
				return question.Errorf(question.BadRow, "%s has more digits than a float keeps; ask again with %s", b.Schema.Columns[i].Name, parameter)
			}
		}
	}
	return nil
}

// printsAlike reports whether a column's values so far keep their form. A decimal would lose its places and its exact sums.
func printsAlike(before, after columnar.Column) bool {
	return before.Type.Values() == after.Type.Values() || before.Type.Kind == columnar.Int64 && after.Type.Kind == columnar.Float64
}

// mayTruncate reports whether e could be a division of integers, whose result a float would change.
func mayTruncate(e *syntax.Expr) bool {
	hasFraction := func(arg *syntax.Expr) bool {
		return arg.Kind == syntax.Number && strings.Contains(arg.Text, ".") || arg.Kind == syntax.Call && (arg.Text == "sum" || arg.Text == "avg")
	}
	return e.Kind == syntax.Operator && e.Text == "/" && !slices.ContainsFunc(e.Args, hasFraction)
}

// showAsWritten makes a query that only filters JSON print each row as it is, with the fields that the sample lacks.
func (p *Plan) showAsWritten(out Writer) error {
	w, ok := out.(*encoded)
	if !ok || w.format != "json" || len(p.inputs()) != 1 || p.chain.Table != nil || p.q.Select != nil || p.q.Groups() || p.q.Schema != nil {
		return nil
	}
	in := p.inputs()[0]
	s := in.source
	if s == nil || !s.Guessed() || s.Format != "json" || len(p.Schema().Columns) != len(s.Columns) {
		return nil
	}
	name := s.FreeName(wholeRow)
	if p.sql == nil {
		p.q.Select = []string{name}
	} else if !p.sql.replaceStar(name) {
		return nil
	}
	in.wholeRow = name
	in.settings.Types = []columnar.Column{{Name: name, Type: columnar.Type{Kind: columnar.String}}}
	w.format = "lines"
	return p.build()
}

// replaceStar makes a plain SELECT * of one source select a column instead, and reports whether it is one.
func (s *Statement) replaceStar(column string) bool {
	top := s.tree.Query.Select
	if top == nil || top.Distinct || len(top.Items) != 1 || top.From == nil || top.From.Source == nil || top.From.Source.CTE != nil || top.From.Columns != nil {
		return false
	}
	star := top.Items[0].Expr
	if star.Kind != syntax.Star || s.tree.Quote(star.Span) != "*" {
		return false
	}
	*star = syntax.Expr{Span: star.Span, Kind: syntax.Name, Path: []syntax.Ident{{Span: star.Span, Name: column}}}
	return true
}
