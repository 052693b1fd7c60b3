package plan

import (
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/program/addition"
	"github.com/millrace/millrace/internal/program/gocall"
	"github.com/millrace/millrace/internal/program/onstart"
)

// In this file, a program is a Go program that embeds the pipeline and registers its own functions, operators or sinks.
// Such code can be arbitrarily slow, so epochs and deliveries are sized by the time that it takes.

// CodeEpoch is how long a program's code should work between two commits. It is long enough that cheap code, whose
// epochs end sooner anyway, is not held back.
const CodeEpoch = 2 * time.Second

// Code returns the nodes that run code of the program, in an epoch or in a delivery. A source's own code is left out,
// since it may wait for input indefinitely.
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

// PacesDeliveries reports whether the deliveries to a program's sink may be smaller than the sink's limits, so that each
// ends soon. It is false if the pipeline file sets the rows or the wait of the sink's `batch`.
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
	return onstart.Any(func(a addition.Addition) bool {
		return (a.Kind == addition.Function || n.Kind == dsl.Operator) && a.UsedBy(n)
	})
}

func deliversToCode(n *dsl.Node) bool {
	if n.Sink == nil || n.Sink.Outbox == nil {
		return false
	}
	return n.Verb == "app" || gocall.IsProgram(n.Sink.Outbox.New) ||
		onstart.Any(func(a addition.Addition) bool { return a.Kind != addition.Function && a.UsedBy(n) })
}
