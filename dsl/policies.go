package dsl

import (
	"slices"

	"github.com/millrace/millrace/operators/spec"
)

// policies resolves each node's error policy: its own, else the pipeline's, else `route` if
// the error port is read and `fail` if not. The default never loses a row.
func (r *reader) policies() {
	read := readPorts(r.drafts)
	unread := false
	for _, d := range r.drafts {
		port := Edge{From: d.Node, Port: errorsPort}
		reachable := read[Edge{Port: errorsPort}] || d.Kind != Sink && read[port]
		switch {
		case readsErrors(d.Node):
			r.errorSink(d)
		case d.own != nil:
			d.OnError = *d.own
			if d.own.Action == Route && !reachable {
				r.errorf(d.ownPos, "unread-errors", "%s routes failing rows to the error output, which nothing reads", d.Name).Hint =
					"add a sink with `from: errors`, or choose drop or fail"
			}
		case r.own != nil:
			d.OnError = *r.own
			unread = unread || r.own.Action == Route && !reachable
		case reachable:
			d.OnError = Policy{Action: Route}
		}
		d.OnLate = lateAction(d.OnError, reachable)
	}
	if unread {
		r.errorf(r.ownPos, "unread-errors", "failing rows are routed to the error output, which nothing reads").Hint =
			"add a sink with `from: errors`, or choose drop or fail"
	}
}

// errorSink resolves the policy of a sink for error rows. Routing its own failures would loop,
// so they stop the pipeline unless the sink drops them.
func (r *reader) errorSink(d *draft) {
	d.OnError = Policy{Action: Fail}
	if d.own == nil {
		return
	}
	if d.own.Action == Route {
		r.errorf(d.ownPos, "errors-loop", "%s writes error rows, so routing its own errors would loop", d.Name).Hint = "choose drop or fail"
		return
	}
	d.OnError = *d.own
}

// readsErrors reports whether a sink is fed by an error port.
func readsErrors(n *Node) bool {
	return slices.ContainsFunc(slices.Concat(n.Inputs...), func(e Edge) bool { return e.Port == errorsPort })
}

// readPorts returns the set of ports that some node reads.
func readPorts(drafts []*draft) map[Edge]bool {
	read := map[Edge]bool{}
	for _, d := range drafts {
		for _, e := range slices.Concat(d.Inputs...) {
			read[e] = true
		}
	}
	return read
}

// policy reads `on_error`.
func policy(c spec.Config) Policy {
	p := Policy{MaxRate: c.Get("max_rate").Float}
	switch c.Get("action").Text {
	case "route":
		p.Action = Route
	case "drop":
		p.Action = Drop
	}
	return p
}
