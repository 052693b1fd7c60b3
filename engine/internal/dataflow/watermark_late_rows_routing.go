package dataflow

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// lateRouter sends on the rows that one chain finds late for one operator. The first of these rules that applies decides:
//
//  1. The rows go to the operator's late port, if that is read.
//  2. A backfill only counts them. They have been dealt with when the pipeline first read them.
//  3. A stated on_error of drop discards them.
//  4. If nobody has stated a bound, they fail like any bad row.
//  5. They become error rows, if a sink reads those. But they do not count as failed.
//  6. They stop a run that keeps no log.
//  7. They become error rows in the pipeline's topic of late rows.
//
// A redriven row never stops the pipeline, as in failureSink.failedAgain. It keeps its dead letter.
type lateRouter struct {
	node  *dsl.Node
	chain *chain
	plan  *plan.Plan
	ports [][]*port // by input
	topic *lateTopic
	named bool // the chain's losses name the sinks behind the operator
}

func (b *Builder) newLateRouter(c *chain, n *dsl.Node, g *gate) *lateRouter {
	r := &lateRouter{node: n, chain: c, plan: b.env.Plan, ports: make([][]*port, len(n.Inputs)), topic: b.newLateTopic(n, g)}
	for i := range r.ports {
		for _, name := range n.LatePorts[i] {
			r.ports[i] = append(r.ports[i], b.port(c, plan.Port{Node: n, Name: name}))
		}
	}
	if route, read := r.plan.ErrorRoute(n); read && n.Op.Timing != nil && n.OnLate == dsl.RouteLate {
		c.fails.routes[n] = b.port(c, route)
	}
	return r
}

// divert is an exchange.LateFunc.
func (r *lateRouter) divert(input int, b *columnar.Batch, rows, final []int32) error {
	fails := r.chain.fails
	fails.recent.Late(r.node, b, rows, &fails.read)
	fails.tally.Late(r.node, int64(len(rows)))
	fails.entering.WasLate(r.node)
	for _, p := range r.ports[input] {
		if err := p.Push(b.Select(rows)); err != nil {
			return err
		}
	}
	if !r.named {
		r.named = true
		r.chain.late.sinks = monitor.MergeNames(r.chain.late.sinks, strings.Join(r.plan.SinksBehind(r.node.Name), " "))
	}
	if r.plan.ReadsLate(r.node, input) {
		r.chain.late.add(r.node, input, b, rows, final, "")
		return nil
	}
	fate, err := r.route(input, b, rows, final)
	r.chain.late.add(r.node, input, b, rows, final, "late at "+r.node.Name+fate)
	return err
}

// route applies the rules from the second on. fate continues "late at NAME".
func (r *lateRouter) route(input int, b *columnar.Batch, rows, final []int32) (fate string, err error) {
	action, unbounded := r.node.OnLate, r.sourceWithoutBound()
	switch {
	case r.plan.Pipeline != nil:
		return "", nil
	case action == dsl.DropLate:
		return ", and dropped by on_error", nil
	case unbounded != nil && r.node.OnError.Action == dsl.Fail:
		return "", r.stop(b, rows, final, "to set such rows aside, "+r.addSink(input))
	case action == dsl.RouteLate:
		return ", and sent to the error output", r.toErrorPort(b, rows, final, unbounded != nil)
	case r.plan.TemporaryLog:
		return "", r.stop(b, rows, final, "this run keeps no log for late rows: to keep them, "+r.addSink(input)+
			", or run with --data or --brokers; to discard them, set `on_error: drop`")
	}
	return ", and kept in topic " + r.plan.LateTopic(), r.topic.Push(r.errorRows(b, rows, final))
}

// sourceWithoutBound returns a source whose rows the operator judges by a watermark that nobody has stated, or nil.
func (r *lateRouter) sourceWithoutBound() *dsl.Node {
	if !r.node.DecidesLate || r.node.StatesLateness() {
		return nil
	}
	return r.chain.bound.missingAt()
}

// addSink returns the advice to read an input's late rows.
func (r *lateRouter) addSink(input int) string {
	return "add a sink with `from: " + cmp.Or(latePortOf(r.node, input), plan.ErrorsPort) + "`"
}

// toErrorPort sends late rows to the operator's error route. With fail they also count as failed.
func (r *lateRouter) toErrorPort(b *columnar.Batch, rows, final []int32, fail bool) error {
	fails := r.chain.fails
	if !fail || fails.entering != nil {
		return fails.routes[r.node].Push(r.errorRows(b, rows, final))
	}
	for _, row := range rows {
		fails.row(r.node, b, row, r.cause(b, row, final))
	}
	if failure, is := errors.AsType[*RowFailure](fails.err); is && failure.Node == r.node.Name {
		failure.lateBehind = r.chain.head
	}
	return nil
}

// stop returns the failure for the first of the rows that is not redriven, or nil.
func (r *lateRouter) stop(b *columnar.Batch, rows, final []int32, remedy string) error {
	fails := r.chain.fails
	i := slices.IndexFunc(rows, func(row int32) bool { return fails.entryOf(b.Pos, row) == nil })
	if i < 0 {
		return nil
	}
	row := rows[i]
	cause := r.cause(b, row, final)
	fails.stats(r.node).Errors.Add(1)
	fails.recent.Failed(r.node, b, row, &fails.read, cause, true)
	return &RowFailure{Node: r.node.Name, Source: origin(b, row), Cause: cause, lateBehind: r.chain.head, remedy: remedy}
}

// errorRows returns late rows as a batch of dsl.ErrorSchema.
func (r *lateRouter) errorRows(b *columnar.Batch, rows, final []int32) *columnar.Batch {
	fails, all := r.chain.fails, newErrorRows()
	for _, row := range rows {
		all.cols[0].AppendString(r.node.Name)
		all.cols[1].AppendString(r.cause(b, row, final).Error())
		fails.describe(all, fails.withoutUnread(r.node, b, row), row)
	}
	return all.batch()
}

// cause says that a row is late, and how to count such rows. final is as in exchange.LateFunc.
func (r *lateRouter) cause(b *columnar.Batch, row int32, final []int32) error {
	at := time.UnixMicro(b.EventTime[row]).UTC().Format(time.RFC3339Nano)
	why, remedy := "event time "+at+" belongs to a result that was already final", "a rewind counts it"
	if _, isFinal := slices.BinarySearch(final, row); !isFinal { // a floor rises from run to run, and a ledger must recognize the row
		why, remedy = monitor.LateCause(b.EventTime[row], b.Before[row]), "raise out_of_order or lateness to wait for such rows"
	}
	if source := r.sourceWithoutBound(); source != nil {
		remedy = "source " + source.Name + " does not state how far its rows can be out of order: set out_of_order in its event_time"
	}
	return fmt.Errorf("the row is late: %s; %s", why, remedy)
}

// latePortOf returns what `from` names to read the late rows of an operator's input, or "".
func latePortOf(n *dsl.Node, input int) string {
	ports := n.LatePorts[input]
	if len(ports) == 0 {
		return ""
	}
	return n.Name + "." + ports[len(ports)-1]
}
