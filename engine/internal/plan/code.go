package plan

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/gocall"
	"github.com/millrace/millrace/internal/onstart"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/spec"
)

// CodeEpoch is how long a program's code should work between two commits. It is long enough that cheap code, whose
// epochs end sooner anyway, is not held back.
const CodeEpoch = 2 * time.Second

// Code returns the nodes that run code of the program, in an epoch or in a delivery. A source's own code is left out,
// since it may wait for input for any time.
func (p *Plan) Code() []*dsl.Node {
	p.findCode.Do(func() {
		for _, n := range p.Graph.Nodes {
			if runsCodeInEpoch(n) || deliversToCode(n) {
				p.code = append(p.code, n)
			}
		}
	})
	return p.code
}

// CodePacedTo returns how long an epoch of a backlog should take, or 0 if no epoch waits for a program's code.
func (p *Plan) CodePacedTo(epochMax time.Duration) time.Duration {
	if !slices.ContainsFunc(p.Code(), runsCodeInEpoch) {
		return 0
	}
	return max(CodeEpoch, 2*epochMax)
}

// PacesDeliveries reports whether the deliveries to a sink may be smaller than its limits, so that they end soon. A
// file that sets the rows or the wait of a batch gets what it has asked for.
func PacesDeliveries(n *dsl.Node) bool {
	if !deliversToCode(n) || n.TakesWholeTransactions() || gocall.IsProgram(n.Sink.Outbox.New) {
		return false
	}
	batch := n.Config.Values["batch"].Sub
	return n.Sink.Outbox.Every == 0 && (batch == nil || !batch.Values["rows"].Set)
}

func runsCodeInEpoch(n *dsl.Node) bool {
	switch {
	case n.Op != nil && gocall.IsProgram(n.Op.New):
		return true
	case n.Sink != nil && (gocall.IsProgram(n.Sink.Log) || gocall.IsProgram(n.Sink.Staged) || gocall.IsProgram(n.Sink.AfterCommit)):
		return true
	}
	return onstart.Any(func(a onstart.Addition) bool {
		return (a.Kind == onstart.Function || n.Kind == dsl.Operator) && UsesAddition(n, a)
	})
}

func deliversToCode(n *dsl.Node) bool {
	if n.Sink == nil || n.Sink.Outbox == nil {
		return false
	}
	return n.Verb == "app" || gocall.IsProgram(n.Sink.Outbox.New) ||
		onstart.Any(func(a onstart.Addition) bool { return a.Kind != onstart.Function && UsesAddition(n, a) })
}

// UsesAddition reports whether a node has a program's verb, or calls its function.
func UsesAddition(n *dsl.Node, a onstart.Addition) bool {
	return a.Kind == n.Kind.String() && a.Name == n.Verb ||
		callsInConfig(n.Config, a) ||
		n.EventTime != nil && a.CalledIn(n.EventTime.Expr.Text) ||
		n.Record != nil && slices.ContainsFunc(n.Record.Programs, func(p *expr.Program) bool { return a.CalledIn(p.Text()) })
}

func callsInConfig(c spec.Config, a onstart.Addition) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(c.Values)), func(v spec.Value) bool { return callsInValue(v, a) })
}

func callsInValue(v spec.Value, a onstart.Addition) bool {
	return a.CalledIn(v.Text) ||
		v.Sub != nil && callsInConfig(*v.Sub, a) ||
		slices.ContainsFunc(v.Names, func(name spec.Value) bool { return callsInValue(name, a) }) ||
		slices.ContainsFunc(v.Map, func(e spec.Entry) bool { return callsInValue(e.Value, a) }) ||
		slices.ContainsFunc(v.List, func(c spec.Config) bool { return callsInConfig(c, a) })
}
