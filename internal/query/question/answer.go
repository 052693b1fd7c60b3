package question

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/contract/presence"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// planAnswer adds one projection for both select and order, since either can read what the other leaves out.
func (p *planner) planAnswer() error {
	shown := p.withoutPresence(p.selected())
	terms := p.terms(shown)
	if err := cmp.Or(p.checkNumerals(slices.Concat(shown, terms)...), p.refuseConstants(terms)); err != nil {
		return err
	}
	var key []string
	table := cmp.Or(p.Table, p.FinalOf)
	if table != nil {
		key = table.Key
	}
	stated := len(terms)
	for _, name := range slices.Concat(p.Order, key) { // these also break ties, so that answers repeat
		terms = append(terms, p.column(name))
	}
	all := slices.Clone(shown)
	for i, t := range terms {
		if same := slices.IndexFunc(all, func(it item) bool { return it.text == t.text }); same >= 0 {
			terms[i].name = all[same].name
		} else {
			terms[i].name = fmt.Sprintf("(order %d)", i)
			all = append(all, terms[i])
		}
	}
	entries := p.entries(all)
	if err := p.add(SelectStep, "map", map[string]spec.Value{"columns": entries}); err != nil {
		return err
	}
	for i, t := range terms {
		at := p.Schema.Index(t.name)
		if at < 0 || i < stated && p.Schema.Columns[at].Type.Nested() {
			return t.errorf("objects, lists and json have no order; name a member, or convert it with string(), int() or float()")
		}
		if !slices.ContainsFunc(p.chain.Order, func(t Term) bool { return t.Column == at }) {
			p.chain.Order = append(p.chain.Order, Term{Column: at, Descending: t.descending})
		}
		if i < stated {
			p.chain.Stated = len(p.chain.Order)
		}
		if i >= len(terms)-len(key) {
			p.chain.Key = append(p.chain.Key, at)
		}
	}
	p.chain.Table, p.chain.Selected = table, entries.Map[:len(shown)]
	p.chain.Answer, _ = columnar.NewSchema(p.Schema.Columns[:len(p.Schema.Columns)-len(all)+len(shown)]...) // a part of a valid one
	return nil
}

// selected returns the items of select, with the columns that * stands for.
func (p *planner) selected() (shown []item) {
	asked := named("select", p.q.Select, p.Schema)
	if asked == nil {
		asked = []item{{text: "*"}}
	}
	for _, it := range asked {
		if it.text != "*" {
			shown = append(shown, it)
			continue
		}
		for _, name := range p.Schema.Names() {
			if !slices.Contains(p.Hidden, name) {
				shown = append(shown, p.column(name))
			}
		}
	}
	return shown
}

// withoutPresence keeps every presence.Member out of the answer.
func (p *planner) withoutPresence(shown []item) []item {
	if !presence.In(p.Schema) {
		return shown
	}
	for i, it := range shown {
		if program, err := expr.Compile(it.text, p.Schema, expr.Options{Objects: true, Deterministic: true}); err == nil {
			before, after := presence.Removal(program.Type(), program.Members() != nil)
			shown[i].text = before + it.text + after
		}
	}
	return slices.DeleteFunc(shown, func(it item) bool { return presence.IsColumn(it.name) })
}

func (p *planner) column(name string) item {
	return item{param: "select", name: name, text: expression(p.Schema, name)}
}

// terms returns the expressions of order. A name that is no column can be one that select gives.
func (p *planner) terms(shown []item) (terms []item) {
	for _, t := range split("order", p.q.Order, p.Schema) {
		if m := direction.FindStringSubmatch(t.text); m != nil && p.Schema.Index(t.text) < 0 {
			t.text, t.descending = strings.TrimSuffix(t.text, m[0]), strings.EqualFold(m[1], "desc")
		}
		if inner, err := strconv.Unquote(t.text); err == nil { // as SQL quotes a name
			t.text = inner
		}
		i := slices.IndexFunc(shown, func(it item) bool { return it.name == t.text })
		if n, err := strconv.Atoi(t.text); i < 0 && err == nil && n <= len(shown) { // a position, as in SQL
			i = n - 1
		}
		if i >= 0 && p.Schema.Index(t.text) < 0 {
			t.name, t.text = shown[i].name, shown[i].text
		} else {
			t.text = expression(p.Schema, t.text)
		}
		terms = append(terms, t)
	}
	return terms
}
