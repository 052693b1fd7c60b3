package connectors

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// MaxBacklogField declares the option that sets OutboxPlan.MaxBacklog.
var MaxBacklogField = spec.Field{Name: "max_backlog", Type: spec.Size, Default: "1GiB", Min: "1MiB",
	Doc: "how much may wait for delivery before the sources pause"}

// OutboxPlan is a sink that writes to a remote system.
//
// Such a system cannot join the epoch's transaction, and nothing there stops a worker that was frozen
// and replaced. So the epoch writes the rows to a topic, the sink's outbox, and they are sent from there:
//
//  1. The range of a Delivery is committed before any of it is sent.
//  2. So a retry, a successor and a replaced worker all send the same rows under the same ID.
//  3. A partition has one open delivery, which begins where the last completed one ended.
//  4. An ID never stands for other rows. Offsets do, once the log has been restored from a backup.
//
// A sink that makes the repeat of a delivery harmless is therefore exactly once.
type OutboxPlan struct {
	// Writers is the number of partitions, which are delivered concurrently; 0 means 1. Rows with the
	// same SinkInput.Key share a partition.
	Writers int
	// A delivery is opened once MaxRows or MaxBytes wait, or once the oldest row has waited for Every.
	// Only a single OutboxBatch exceeds MaxBytes, and none exceeds MaxRows. A limit of 0 is none, and without
	// Every rows are delivered as soon as they are committed. Bytes are about those of the columns in memory.
	MaxRows, MaxBytes int64
	Every             time.Duration
	// Atomic is set if readers of the target see all of a delivery or none of it. Behind one changefeed, deliveries
	// then end only between its transactions, and can exceed MaxRows and MaxBytes by any amount.
	Atomic bool
	// Extendable is set if the sink counts offsets, and a later change of a key replaces a row that a Strict delivery
	// would reject. The run after the one that such a row has stopped then catches up, and extends the open delivery
	// by the rows that wait. The result is Resent, and can exceed MaxRows and MaxBytes.
	Extendable bool
	// MaxBacklog is the number of undelivered bytes at which the sources pause; 0 means 1 GiB.
	MaxBacklog int64
	// Layout describes the settings that decide what a delivery turns into, without addresses and
	// credentials. Like the columns, SinkPlan.Target and Writers, it cannot change while rows wait.
	Layout string
	// Extra declares columns that follow the row's own. They are computed before the outbox, so that
	// all attempts agree on them. NewExtender is set if there are any.
	Extra       []columnar.Column
	NewExtender func() (Extender, error)
	// Keys, if set, lists the keys in the target of a table's sink, as batches with the columns of SinkInput.Key.
	// A refresh can then delete those that the table lacks.
	Keys func(ctx context.Context, env Env, emit func(*columnar.Batch) error) error
	// Verify, if set, compares the target with what one partition has delivered, and changes nothing there. `plan`
	// and every take-over call it. So does each writer: at its start, after an outage and every minute. It returns
	// ErrTransient in an outage.
	Verify func(ctx context.Context, env Env, d Delivered) (Finding, error)
	// EarlierResults, if set, is called when a pipeline starts from scratch. It returns nil unless the target has rows
	// that could count twice or stay outdated. After ErrTransient, the pipeline runs, and asks again before the first
	// delivery. Any other error refuses the run.
	EarlierResults func(ctx context.Context, env Env) (*EarlierResults, error)
	// Receiver, if set, tells a target that cannot be asked for EarlierResults from the others of its verb, as a URL does.
	// The log then remembers which pipelines have had a sink for it. It stores only a checksum, so the text can be secret.
	Receiver string
	// New creates the sink of one partition. It must not wait for the remote system.
	New func(Env) (OutboxSink, error)
}

// EarlierResults describes rows that a sink's target has before the pipeline's first epoch.
type EarlierResults struct {
	Target string // such as "table orders"
	Remedy string // how to remove the rows
	// Writers names the pipelines that have written the rows, if several may share the target. The engine then decides
	// whose rows the pipeline would repeat. Without Writers, all rows count.
	Writers []string
}

// Extender computes OutboxPlan.Extra. One goroutine at a time calls it.
type Extender interface {
	// Extend returns the columns, each b.Rows long and valid until the next call. Rows that it reports
	// to rowError are left out of the outbox.
	Extend(b *columnar.Batch, rowError func(row int32, err error)) ([]arrow.Array, error)
}

// OutboxSink sends the deliveries of one partition, one at a time and outside any epoch.
type OutboxSink interface {
	// Deliver returns nil once the target has every row, except those reported to rowError, which
	// become error rows. What a failed attempt has reported is forgotten. After ErrTransient the engine
	// shows the outage and calls again; any other error ends the run. A delivery may already have
	// succeeded in an earlier run, or still be in progress on a replaced worker.
	//
	// rowError is safe for concurrent use. ctx is canceled when the worker loses the pipeline.
	Deliver(ctx context.Context, d Delivery, rowError func(row RowID, err error)) error
	Close() error
}

// Delivery is the committed rows at the offsets [From, To) of one partition of an outbox.
type Delivery struct {
	UID       UID // of the outbox
	Partition int32
	From, To  int64
	// Start is the From of the partition's first delivery under this UID.
	Start int64
	// Nonce is random, and was committed with the range. Opened is when, to the millisecond. It never
	// precedes that of an earlier delivery of the partition, or the UID's time. Both are zero if an earlier
	// release has opened the delivery.
	Nonce  string
	Opened time.Time
	// Resent is set if the engine has lost track of its deliveries or extended one, so that these very rows may
	// have arrived under other IDs. A sink that counts offsets can trust them.
	Resent bool
	// Continues is set if the pipeline has written to the same target under an earlier UID, as before an edit
	// of the columns. Otherwise whatever the target held at Start is foreign to the pipeline.
	Continues bool
	// Target is the committed Finding.Target, if there is one.
	Target string
	// Strict is set if a rejected row stops the run. The delivery then stays open, and its repeat must write that
	// row if the target has come to take it. An Atomic sink should hold back the other rows too, and any other may.
	Strict bool
	// Read yields the batches of any offsets up to To, each valid until the next. If some were trimmed,
	// it fails with ErrOutOfRange. It may be called any number of times.
	Read func(ctx context.Context, from, to int64) iter.Seq2[OutboxBatch, error]
}

// ID names the delivery, in letters, digits and hyphens. Those of a partition sort by From.
func (d Delivery) ID() string {
	id := fmt.Sprintf("%s-%d-%012d", d.UID, d.Partition, d.From)
	if d.Nonce == "" {
		return id
	}
	return id + "-" + d.Nonce
}

// Batches yields the delivery's rows in order.
func (d Delivery) Batches(ctx context.Context) iter.Seq2[OutboxBatch, error] {
	return d.Read(ctx, d.From, d.To)
}

// OutboxBatch is one record of an outbox. It has no Sel, and Back marks the deletes of a table.
type OutboxBatch struct {
	*columnar.Batch
	Offset int64
}

// RowID locates a row in its partition of an outbox.
type RowID struct {
	Offset int64 // of its OutboxBatch
	Row    int32
}
