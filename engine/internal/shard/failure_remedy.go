package shard

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/text/shell"
)

// Remedy returns the advice that follows a verdict on a node in an error or a warning; see connectors.Verdict. stale
// has the verdicts on other nodes. The flags in the advice also cover the sources among them that share this verdict.
func Remedy(p *plan.Plan, n *dsl.Node, env connectors.Env, v connectors.Verdict, stale map[*dsl.Node]connectors.Verdict) string {
	tables, gap := sourcesWithVerdict(p, n, v, stale)
	var text string
	switch _, temporary := connectors.Service[connectors.TemporaryLog](env); {
	case temporary:
		return "a run without --data begins afresh, so start it again"
	case n.Kind == dsl.Operator:
		text = "to compute its state from its tables again, run with --rebuild-state " + n.Name
	case n.Kind == dsl.Source && plan.ReadsAgain(n):
		flags, caveat := rebuildFlags(p, n, tables)
		what := "tables"
		if n.Source.ReplaysAhead {
			what = "table"
		}
		text = "to read its " + what + " again" + caveat + ", run with " + flags
		if gap {
			text += " --accept-gap"
		}
		if !v.Broken {
			text += "; if you know that its rows are right, run once with --accept-gap instead"
		}
	case n.Kind == dsl.Source && v.Broken && len(tables) > 0:
		flags, caveat := rebuildFlags(p, tables[0], tables)
		text = "to continue without the changes that are lost, and read the tables again" + caveat + ", run with --accept-gap " + flags
	case n.Kind == dsl.Source && v.Broken:
		text = "to continue without the changes that are lost, run with --accept-gap"
	case n.Kind == dsl.Source:
		text = "to end this warning, run once with --accept-gap"
	case n.Table != nil:
		text = fmt.Sprintf("to write the whole table again, run with --rebuild-state %s; to continue with the target as it is, with --drop-state %[1]s", n.Name)
	default:
		text = fmt.Sprintf("to continue with the target as it is, run with --drop-state %s; "+
			"if the input can be read again, %s writes all rows again", n.Name, shell.Rewind(env.Pipeline, "earliest"))
	}
	if v.Reversible {
		text = cmp.Or(v.Undo, "undo that") + ", or, " + text
	}
	return text
}

// sourcesWithVerdict looks at n and at the sources that share its verdict. It returns the sources whose tables can be
// read again, and reports whether any other source needs --accept-gap.
func sourcesWithVerdict(p *plan.Plan, n *dsl.Node, v connectors.Verdict, stale map[*dsl.Node]connectors.Verdict) (tables []*dsl.Node, gap bool) {
	for _, o := range p.Graph.Nodes {
		if o.Kind != dsl.Source || o != n && (v.Shared == "" || stale[o].Shared != v.Shared) {
			continue
		}
		if plan.ReadsAgain(o) {
			tables = append(tables, o)
		}
		gap = gap || !plan.ReadsAgain(o)
	}
	return tables, gap
}

// rebuildFlags returns the flags that rebuild the given tables, of which --rebuild-state names only one. caveat
// describes the drawback if the flags include --drop-state.
func rebuildFlags(p *plan.Plan, named *dsl.Node, tables []*dsl.Node) (flags, caveat string) {
	flags = "--rebuild-state " + named.Name
	rebuilt := rebuiltWith(p, tables)
	for _, sink := range p.TableSinks() {
		if !p.ListsOwnKeys(sink) && slices.Contains(rebuilt, plan.PathTo(sink.Inputs[0][0]).Origin) {
			flags, caveat = flags+" --drop-state "+sink.Name, " (old rows stay in sinks that cannot delete them)"
		}
	}
	return flags, caveat
}

// rebuiltWith returns the operators that a rebuild of some sources can include. The tables that they are joined
// with may get a new snapshot too.
func rebuiltWith(p *plan.Plan, tables []*dsl.Node) []*dsl.Node {
	for rebuilt := p.KeyedFrom(tables...); ; {
		read := slices.DeleteFunc(plan.UpstreamOf(p.Graph, rebuilt), func(n *dsl.Node) bool { return n.Kind != dsl.Source || !n.Source.ReplaysAhead })
		more := p.KeyedFrom(read...)
		if len(more) <= len(rebuilt) {
			return rebuilt
		}
		rebuilt = more
	}
}
