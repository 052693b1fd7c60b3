// Package addition tells which of a program's verbs and functions a pipeline uses, and what is doubtful about their Go types.
package addition

import (
	"maps"
	"regexp"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/spec"
)

// Function is the kind of the additions that expressions call, aggregates included. The kind of a verb is that of its node.
const Function = "function"

// Addition is something that a program has registered.
type Addition struct {
	Kind, Name string

	call *regexp.Regexp
}

// New returns the addition of a kind and a name.
func New(kind, name string) Addition {
	return Addition{kind, name, regexp.MustCompile(`(?i)(^|[^\pL\pN_])` + regexp.QuoteMeta(name) + `"?\s*\(`)}
}

// CalledIn reports whether a is a function whose name precedes a parenthesis in text. That covers expressions, SQL
// and templates. A string that only looks like a call counts too.
func (a Addition) CalledIn(text string) bool { return a.Kind == Function && a.call.MatchString(text) }

// UsedBy reports whether a is the verb of a node, or a function that the node calls.
func (a Addition) UsedBy(n *dsl.Node) bool {
	return a.Kind == n.Kind.String() && a.Name == n.Verb ||
		a.calledInConfig(n.Config) ||
		n.EventTime != nil && a.CalledIn(n.EventTime.Expr.Text) ||
		n.Record != nil && slices.ContainsFunc(n.Record.Programs, func(p *expr.Program) bool { return a.CalledIn(p.Text()) })
}

func (a Addition) calledInConfig(c spec.Config) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(c.Values)), a.calledInValue)
}

func (a Addition) calledInValue(v spec.Value) bool {
	return a.CalledIn(v.Text) ||
		v.Sub != nil && a.calledInConfig(*v.Sub) ||
		slices.ContainsFunc(v.Names, a.calledInValue) ||
		slices.ContainsFunc(v.Map, func(e spec.Entry) bool { return a.calledInValue(e.Value) }) ||
		slices.ContainsFunc(v.List, a.calledInConfig)
}
