package ask

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/presence"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// A guessed object has the members of all rows. If a query computes with the whole object, as keys(o) and a test for
// null do, the source must also record which of them each row lacks.

// withPresence returns the columns of s, and a presence.Member for each object that needs one.
func (p *Plan) withPresence(s *infer.Source) []*infer.Column {
	inspected := func(c *infer.Column) bool { return slices.ContainsFunc(c.Path[:len(c.Path)-1], p.inspects) }
	if p.allKeys || !s.Guessed() || s.Format != "json" || !slices.ContainsFunc(s.Columns, inspected) {
		return s.Columns
	}
	memberOf := func(c *infer.Column, depth int) *infer.Column {
		return &infer.Column{Path: append(c.Path[:depth:depth], presence.Member), Type: presence.Type}
	}
	needed := map[string]bool{}
	for _, c := range s.Columns {
		if inspected(c) || p.mentions(c.Path[0]) { // objects that meet, as in a UNION, must keep one type
			for depth := 1; depth < len(c.Path); depth++ {
				needed[memberOf(c, depth).Name()] = true
			}
		}
	}
	for _, c := range s.Columns {
		delete(needed, c.Name())
	}
	var columns []*infer.Column
	for _, c := range slices.Backward(s.Columns) { // hints name an object's first member, so this one comes last
		for depth := 1; depth < len(c.Path); depth++ {
			if added := memberOf(c, depth); needed[added.Name()] {
				delete(needed, added.Name())
				columns = append(columns, added)
			}
		}
		columns = append(columns, c)
	}
	slices.Reverse(columns)
	return columns
}

// buildWithAllKeys plans a SELECT without any presence.Member, and reports whether that works. An object that meets one
// of Parquet or of a sink, as in a UNION, needs the type of that.
func (p *Plan) buildWithAllKeys() bool {
	recording := slices.DeleteFunc(slices.Clone(p.inputs()), func(in *Plan) bool { return in.declared == nil || !in.recordsPresence() })
	for _, in := range recording {
		in.allKeys = true
	}
	works := len(recording) > 0 && p.buildGraph() == nil
	for _, in := range recording {
		in.allKeys = works
		if works {
			in.notef("its objects meet declared ones, so a member that a row lacks counts as a key with null")
		}
	}
	return works
}

// recordsPresence reports whether the source has a presence.Member.
func (p *Plan) recordsPresence() bool {
	return slices.ContainsFunc(p.declared.Columns, func(c *infer.Column) bool { return slices.Contains(c.Path, presence.Member) })
}

// inspects reports whether the query may do more with an object than show it or take a member.
func (p *Plan) inspects(object string) bool {
	if p.sql != nil {
		return p.sql.inspected[strings.ToLower(object)] || p.sql.uses[everyColumn]&question.Computed != 0
	}
	return p.q.Inspects(object)
}

// noteInspected records the names that an expression inspects, if they turn out to be objects.
func (s *Statement) noteInspected(e *syntax.Expr) {
	if e.Kind == syntax.Member {
		return
	}
	if e.Kind == syntax.Operator && (e.Text == "->" || e.Text == "->>") && e.Args[1].Kind == syntax.String {
		s.inspected[strings.ToLower(e.Args[1].Text)] = true // the member, and not its object
		return
	}
	for _, arg := range e.Args {
		if arg != nil {
			s.inspected[useName(arg)] = true
		}
	}
}
