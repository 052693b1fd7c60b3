package outbox

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// defaultBacklog is the default of connectors.MaxBacklogField.
const defaultBacklog = 1 << 30

// box is the outbox of one sink: a topic whose partitions are delivered independently.
type box struct {
	set        *Set
	node       *dsl.Node
	name       string // the sink's stable name
	target     string // its OutboxShape.Target
	plan       *connectors.OutboxPlan
	limits     limits
	schema     *columnar.Schema // with the extra columns
	env        connectors.Env
	health     connectors.Health
	suspended  bool // see Set.Suspended
	hasCode    bool // the sink runs a Go program's code, so a watchdog watches its deliveries
	paced      bool // see pace
	partitions []*partition
	resumedAt  time.Time   // when Start found an open delivery that a rejected row may have stopped, or zero; see partition_extend.go
	unchecked  atomic.Bool // as committed; see fresh_start.go

	// Only the goroutine that calls the methods of Set uses the fields below.
	record     committed.Outbox // as committed
	room       int64            // bytes until the backlog is at its limit
	warned     bool             // a full backlog has been logged
	whole      bool             // the open epoch is whole; see box_whole_epochs.go
	overflowed bool             // overflows has held at a commit since the last whole epoch
	caughtUp   bool             // see Set.SetCaughtUp

	mu      sync.Mutex
	outages map[*partition]error
}

// openBox creates the sink of each partition. Close the result also after an error.
func openBox(s *Set, n *dsl.Node, name string, record committed.Outbox) (*box, error) {
	env, p := s.Env(n).WithService(dbcopy.StableName(name)), n.Sink.Outbox
	b := &box{set: s, node: n, name: name, plan: p, limits: limits{OutboxPlan: p, whole: n.TakesWholeTransactions()}, schema: n.Schema, health: env.Health(), outages: map[*partition]error{}}
	b.env, b.suspended = env, slices.Contains(s.Suspended, n)
	b.target = record.Shape.Target
	b.hasCode = slices.Contains(s.Plan.Code(), n)
	b.paced = plan.PacesDeliveries(n)
	if p.Extendable && b.strict() && slices.ContainsFunc(record.Partitions, func(at committed.OutboxProgress) bool { return at.Done < at.To }) {
		b.resumedAt = time.Now()
	}
	var err error
	if len(p.Extra) > 0 {
		if b.schema, err = columnar.NewSchema(slices.Concat(n.Schema.Columns, p.Extra)...); err != nil {
			return b, err
		}
	}
	for i := range record.Partitions {
		sink, err := p.New(env)
		if err != nil {
			return b, err
		}
		id := client.TopicPartition{Topic: s.Plan.OutboxTopic(name), Partition: int32(i)}
		b.partitions = append(b.partitions, &partition{box: b, id: id, sink: sink, reader: newReader(s.Client, id, record, p.MaxRows), changed: wait.NewSignal()})
		if b.paced {
			b.partitions[i].pace.rows.Store(pacedRecordRows)
		}
	}
	b.commit(record)
	return b, nil
}

// commit hands a committed record to the partitions.
func (b *box) commit(record committed.Outbox) {
	b.endEpoch()
	released := b.unchecked.Swap(record.Unchecked) && !record.Unchecked
	for i, p := range b.partitions {
		p.commit(record.Partitions[i])
		if released {
			p.changed.Notify()
		}
	}
	backlog, _ := record.Backlog()
	b.record, b.room = record, b.maxBacklog()-backlog.Bytes
	b.health.Backlog(backlog.Bytes)
	if b.full() && !b.warned {
		b.warned = true
		b.set.Logger.Info("a sink has reached its max_backlog; the sources pause whenever it does", "sink", b.node.Name, "bytes", backlog.Bytes)
	}
}

// strict reports whether a rejected row stops the run. That is also so for the sink that reads the port `errors`, since
// its own rejected rows cannot be routed there.
func (b *box) strict() bool {
	action := b.node.OnError.Action
	return action == dsl.Fail || action == dsl.Route && slices.Contains(b.set.Plan.Consumers[plan.Port{Name: plan.ErrorsPort}], plan.Input{Node: b.node})
}

func (b *box) maxBacklog() int64 { return cmp.Or(b.plan.MaxBacklog, defaultBacklog) }

func (b *box) full() bool { return b.room <= 0 && !b.suspended }

// written returns the bytes that the open epoch has written to the outbox.
func (b *box) written() (bytes int64) {
	for _, p := range b.partitions {
		bytes += p.writtenBytes.Load()
	}
	return bytes
}

// due reports whether a commit would change the outbox's committed record. In a full outbox no row waits for its age,
// since no further row will come to fill the next delivery.
func (b *box) due(hurry bool) bool {
	return b.record.Unchecked && b.cleared() || slices.ContainsFunc(b.partitions, func(p *partition) bool { return p.due(hurry || b.full()) })
}

// behind reports whether the sink has more to send than its open deliveries: the outbox is full, or the waiting rows of
// a partition fill another delivery.
func (b *box) behind() bool {
	return b.full() || slices.ContainsFunc(b.partitions, func(p *partition) bool {
		return p.limits().reached(b.record.Partitions[p.id.Partition].Waiting)
	})
}

func (b *box) waiting() bool {
	if b.suspended {
		return false
	}
	return slices.ContainsFunc(b.partitions, func(p *partition) bool {
		at := b.record.Partitions[p.id.Partition]
		return p.unverified.Load() || (at.Done < at.Deliverable() || at.Done < at.End && !b.holdsBack()) && !p.catchesUp()
	})
}

// setOutage records why a partition cannot deliver, or with a nil cause that it can. The sink has an outage while any of
// its partitions has one.
func (b *box) setOutage(p *partition, cause error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if cause != nil {
		b.outages[p] = cause
	} else if b.outages[p] == nil {
		return
	} else {
		delete(b.outages, p)
		cause = cmp.Or(slices.Collect(maps.Values(b.outages))...)
	}
	b.health.Outage(cause)
}

// close is called after the partitions' goroutines have ended.
func (b *box) close() (err error) {
	for _, p := range b.partitions {
		err = errors.Join(err, p.sink.Close())
		p.reader.close()
	}
	return err
}
