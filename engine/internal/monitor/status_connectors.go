package monitor

import (
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connectorenv"
)

// Remote is what a connector has reported about the external system that it reads or writes.
type Remote struct {
	Reported bool   // the connector has reported anything
	Outage   string // why the system is unavailable, with secrets hidden; "" if it is available
	// BacklogBytes is the size of the data that waits in an outbox or intake, or on the source's server. It is -1 if
	// unknown.
	BacklogBytes int64
	// While a source reads a snapshot, SnapshotRows is the number of rows read so far and SnapshotTotal the estimated
	// total. Both are 0 at other times.
	SnapshotRows, SnapshotTotal int64
	// RewrittenBytes is the size of the files that a sink has copied in order to change or merge them.
	RewrittenBytes int64
}

// remote holds a node's Remote, except its outage, which is part of the pipeline's status.
type remote struct {
	reported, hasBacklog atomic.Bool
	backlog, rows, total atomic.Int64
	rewritten            atomic.Int64
}

// Health returns the connectors.Health of a node. The result also implements connectorenv.Losses and connectorenv.Rewrites.
func (p *Progress) Health(n *dsl.Node) connectors.Health { return health{p, n, &p.Node(n).remote} }

type health struct {
	progress *Progress
	node     *dsl.Node
	*remote
}

func (h health) Outage(err error) {
	h.reported.Store(true)
	h.progress.reportOutage(outageKey{node: h.node}, err)
}

// Lose implements connectorenv.Losses.
func (h health) Lose(kind string, rows int64, text string) { h.progress.Lose(h.node, kind, rows, text) }

// Rewrote implements connectorenv.Rewrites.
func (h health) Rewrote(bytes int64) { h.rewritten.Add(bytes) }

func (h health) Backlog(bytes int64) {
	h.backlog.Store(bytes)
	h.hasBacklog.Store(true)
	h.reported.Store(true)
}

func (h health) Snapshot(rows, total int64) {
	if total == 0 {
		rows = 0
	}
	h.rows.Store(rows)
	h.total.Store(max(rows, total)) // an estimate may be too low
	h.reported.Store(true)
}

func (p *Progress) remoteOf(n *dsl.Node) Remote {
	r := &p.Node(n).remote
	s := Remote{Reported: r.reported.Load(), Outage: p.Life.outageOf(n), BacklogBytes: -1, SnapshotRows: r.rows.Load(), SnapshotTotal: r.total.Load()}
	s.RewrittenBytes = r.rewritten.Load()
	if r.hasBacklog.Load() {
		s.BacklogBytes = r.backlog.Load()
	}
	return s
}

var (
	_ connectors.Health     = health{}
	_ connectorenv.Losses   = health{}
	_ connectorenv.Rewrites = health{}
)
