// Package exchange is the keyed shuffle. It carries rows from the chains that compute them to the tasks of a keyed
// operator, with the watermarks and barriers between them. It also decides which rows are late.
//
// Each chain has a Sender (sender*.go), and each task has an Inbox (inbox.go). In a pipeline of several shards, a Sender
// writes to an Outlet instead (remote.go), and the rows travel through a topic (wire*.go, barrier.go). A hop is one edge
// of the graph that passes through an exchange.
package exchange

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/operators/columnar"
)

// Exchange connects the chains that feed a keyed operator with its tasks.
type Exchange struct {
	Inboxes []*Inbox // one for each task
	// Floor is the event time up to which the operator's results were final when the execution began, or MinTime.
	Floor int64
	// OmitsKeys delivers batches without Keys.
	OmitsKeys bool

	node     *dsl.Node
	owner    []int32 // task of each state partition; -1 if another shard has it
	stats    *monitor.Node
	rowByRow *atomic.Bool // the operator's failure is being traced to a row
	pools    []*batchPool // one for each input
	idle     int          // the limit of each pool, in bytes
	senders  int          // the number of senders created so far
}

// New returns an exchange for the keyed operator n with the given number of senders. owner maps each state partition to
// its task, or to -1 if another shard has it.
func New(n *dsl.Node, senders int, owner []int32, budget *Budget, stats *monitor.Node, rowByRow *atomic.Bool) *Exchange {
	x := &Exchange{Floor: columnar.MinTime, node: n, owner: owner, stats: stats, rowByRow: rowByRow, idle: int(min(cmp.Or(budget.Idle, poolBytes), poolBytes))}
	for range slices.Max(owner) + 1 {
		x.Inboxes = append(x.Inboxes, newInbox(senders, budget))
	}
	return x
}
