package engine

import (
	"context"
	"slices"

	"github.com/millrace/millrace/engine/internal/query"
)

// What Pipeline.Get and Pipeline.Scan take and return.
type (
	// Table describes a table, or the open windows of an operator, that can be read by key.
	Table = query.Table
	// KeyValue is the value of one key column, as text.
	KeyValue = query.KeyValue
	// Rows is the committed rows of a key, or a page of a scan.
	Rows = query.Rows
	// TableError explains why a table was not read. errors.Is tells its kind.
	TableError = query.TableError
	// Owner is the shard that has a key, and the worker that runs it.
	Owner = query.Owner
)

// The sizes of a scan's page, in rows.
const (
	DefaultPageRows = query.DefaultPageRows
	MaxPageRows     = query.MaxPageRows
)

// The kinds of TableError.
var (
	ErrUnknownTable = query.ErrUnknownTable // no node has the name
	ErrNotReadable  = query.ErrNotReadable  // the node's rows are not stored by key
	ErrBadKey       = query.ErrBadKey       // too few or too many values, or one of another type
	ErrBadCursor    = query.ErrBadCursor    // it is not the Next of a page of this table
	ErrBusy         = query.ErrBusy         // too many requests are waiting
	ErrUnavailable  = query.ErrUnavailable  // this worker is not running the key's shard now; see TableError.Owner

	ErrNoMetrics     = query.ErrNoMetrics     // the rows would not be distinct series of numbers
	ErrTooManySeries = query.ErrTooManySeries // the metrics exceed their limit
)

// Tables lists what Get and Scan can read: tables and open windows, also under the names of the
// stateless operators and sinks that follow them, and the state of a program's operators. It depends only on the graph.
func (p *Pipeline) Tables() []Table { return p.shard.Reads.Tables() }

// Table describes one of Tables. It fails with ErrUnknownTable or ErrNotReadable.
func (p *Pipeline) Table(name string) (Table, error) { return p.shard.Reads.Table(name) }

// Get returns the committed rows of a key, which has one value for each column of Table.Key. A key
// without rows is not an error. For another worker's key it returns a *TableError that names the Owner.
//
// Get and Scan may be called concurrently with Run and with each other. They wait until the open
// epoch has committed, if it has changed the key's task, and longer only if more requests arrive
// than the task can answer in a quarter of its time.
func (p *Pipeline) Get(ctx context.Context, table string, key ...KeyValue) (Rows, error) {
	return p.shard.Reads.Get(ctx, table, key)
}

// Scan returns a page of a table, in no useful order. The first cursor is "", and each further one is
// the Next of the previous page. A cursor holds no resources, and stays valid when the pipeline restarts.
//
// Each page shows one committed epoch. A key that exists throughout a scan is in exactly one page;
// others are in at most one. A page ends with the key that reaches limit rows; 0 means DefaultPageRows,
// and MaxPageRows is the most. A page can be shorter, even empty, although more follow. It ends
// where another shard's keys begin, and a cursor that leads to another worker fails as that worker's key does.
func (p *Pipeline) Scan(ctx context.Context, table, cursor string, limit int) (Rows, error) {
	return p.shard.Reads.Scan(ctx, table, cursor, limit)
}

// TableMetrics returns tables in Prometheus's text format: a gauge for each column of numbers or bools, with the key
// as its labels. It scans the shards of this worker, so a standby returns nothing. Rather than leave rows out, it fails:
// while one of those shards cannot be read, and beyond limit series.
func (p *Pipeline) TableMetrics(ctx context.Context, tables []string, limit int) ([]byte, error) {
	return p.shard.Reads.Metrics(ctx, tables, limit)
}

// locate implements query.Service.Locate. The layout maps the state partition to a shard, and the group maps the shard
// to a worker. It returns nil if this worker has the shard, or knows no other workers yet.
func (p *Pipeline) locate(partition int32) *Owner {
	w := p.membership.Load()
	if w == nil {
		return nil
	}
	owner, group := &Owner{}, w.group.currentView()
	if l := w.group.Layout(); l.Distributed() && int(partition) < len(l.State) {
		owner.Shard = int(l.State[partition])
	}
	if len(group.Workers) == 0 || slices.Contains(group.Assigned, owner.Shard) {
		return nil
	}
	for _, peer := range group.Workers {
		if peer.Name != p.options.Worker && slices.Contains(peer.Assigned, owner.Shard) {
			owner.Worker, owner.Console = peer.Name, peer.Console
		}
	}
	return owner
}
