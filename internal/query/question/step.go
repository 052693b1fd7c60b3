package question

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func (p *planner) filter(step string, it item) error {
	if it.text == "" {
		return nil
	}
	if err := p.refuseQuoted(it, quotedText); err != nil && p.isConstant(it) {
		return err
	}
	if err := p.checkNumerals(it); err != nil {
		return err
	}
	if expr.ReadsClock(it.text) { // the verb would make a table of the rows
		return it.errorf("now() cannot be used here; for recent rows, set from to a duration ago such as -1h, or write the query in SQL")
	}
	return p.add(step, "filter", map[string]spec.Value{"where": p.value(it)})
}

// add appends an operator with the values of some fields.
func (p *planner) add(step, verb string, values map[string]spec.Value) error {
	s, ok := cmp.Or(p.Operators, operators.Default).Lookup(verb)
	if !ok {
		return Errorf(BadQuery, "queries need the operator type %s, which is not registered", verb)
	}
	config := Defaults(s.Fields)
	maps.Copy(config.Values, values)
	no := []bool{false}
	plan, err := s.Plan(operators.PlanInput{Name: step, Config: config, Inputs: []*columnar.Schema{p.Schema}, Tables: []*operators.Table{p.Table},
		EventTime: []bool{p.Table == nil}, Changes: no, Whole: no, Derived: no, Watermarks: no, ReadOrder: step == LatestStep})
	if err != nil {
		return p.explain(err)
	}
	p.chain.Steps, p.Schema = append(p.chain.Steps, Step{step, verb, config, plan}), cmp.Or(plan.After, plan).Output
	return nil
}

// Defaults returns a configuration in which nothing is set. It knows the defaults that are text or a bool.
func Defaults(fields []spec.Field) spec.Config {
	config := spec.Config{Values: map[string]spec.Value{}}
	for _, f := range fields {
		v := spec.Value{Type: f.Type, Text: f.Default, Bool: f.Default == "true", Zone: time.UTC}
		if f.Type == spec.Mapping {
			v.Sub = new(Defaults(f.Fields))
		}
		config.Values[f.Name] = v
	}
	return config
}

// value returns an item as an expression whose positions explain can trace back.
func (p *planner) value(it item) spec.Value {
	p.items = append(p.items, it)
	line := len(p.items)
	locate := func(offset int) spec.Pos { return spec.Pos{Line: line, Col: offset + 1} }
	return spec.Value{Type: spec.Expr, Set: true, Text: it.text, Zone: p.settings.Zone, Pos: locate(0), Locate: locate}
}

func (p *planner) entries(items []item) spec.Value {
	all := spec.Value{Type: spec.ExprMap, Set: true}
	for _, it := range items {
		v := p.value(it)
		all.Pos, all.Map = v.Pos, append(all.Map, spec.Entry{Key: it.name, Pos: v.Pos, Value: v})
	}
	return all
}

var (
	sqlAlias   = regexp.MustCompile(`(?i)^(.+)\s+as\s+(\w+)$`)
	comparison = regexp.MustCompile(`[=!]=\s*$`)
)

// explain returns an operator's first error as that of a parameter.
func (p *planner) explain(err error) error {
	if all, ok := errors.AsType[spec.Errors](err); ok {
		err = all[0]
	}
	fault, ok := errors.AsType[*spec.Error](err)
	if !ok || fault.Pos.Line == 0 {
		return Refused("", err)
	}
	it := p.items[fault.Pos.Line-1]
	grouped := slices.ContainsFunc(p.chain.Steps, func(s Step) bool { return s.Name == GroupStep })
	switch kind := diagnosis.Of(fault).Kind; { // some hints are written for pipelines
	case kind == diagnosis.MisplacedAggregate:
		fault.Hint = "an aggregate function belongs in compute, as in n: count(), and other parameters use its name"
	case grouped && fault.Rule == "unknown-column":
		fault.Hint, fault.Rule = "the groups have only the columns of by, window and compute: "+strings.Join(p.Schema.Names(), ", "), ""
	case fault.Rule == "unknown-column" && comparison.MatchString(fmt.Sprintf("%.*s", max(fault.Pos.Col-1, 0), it.text)):
		fault.Msg += " (text needs quotes)"
	case it.param == "window" && strings.HasSuffix(p.q.Window, "M"):
		fault.Hint = "write mo for months, or m for minutes"
	case kind == diagnosis.ReadsClock:
		fault.Hint = "for recent rows, set from to a duration ago such as -1h"
	case kind == diagnosis.NestedKey:
		fault.Hint = "group by a value from it, as in name: string(x); or by the text of a map or list: string(json(x))"
	}
	if m := sqlAlias.FindStringSubmatch(it.name); m != nil {
		fault.Hint = "write " + m[2] + ": " + m[1]
	}
	return it.refuse(fault, fault.Pos.Col-1)
}
