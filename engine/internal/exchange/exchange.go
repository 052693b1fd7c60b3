// Package exchange carries rows from the chains that compute them to the tasks of a keyed operator,
// with the watermarks and barriers between them. It decides which rows are late.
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
	Inboxes []*Inbox // of each task
	// Floor is the event time up to which the operator's results were final when the execution began, or MinTime.
	Floor int64
	// OmitsKeys delivers batches without Keys.
	OmitsKeys bool

	node     *dsl.Node
	owner    []int32 // task of each state partition; -1 if another shard has it
	stats    *monitor.Node
	rowByRow *atomic.Bool // the operator's failure is being traced to a row
	pools    []*batchPool // of each input
	idle     int          // the limit of each pool
	senders  int          // created so far
}

// New returns an exchange between that many senders and the tasks that owner names.
func New(n *dsl.Node, senders int, owner []int32, budget *Budget, stats *monitor.Node, rowByRow *atomic.Bool) *Exchange {
	x := &Exchange{Floor: columnar.MinTime, node: n, owner: owner, stats: stats, rowByRow: rowByRow, idle: int(min(cmp.Or(budget.Idle, poolBytes), poolBytes))}
	for range slices.Max(owner) + 1 {
		x.Inboxes = append(x.Inboxes, newInbox(senders, budget))
	}
	return x
}
