package engine

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// refresh brings the sink of a table up to date after an edit. Before any source is read, the table's
// rows pass along this sink's path only, in as many epochs as they need. Those epochs move no position
// and commit no operator state, so an interrupted refresh can simply begin again.
type refresh struct {
	sink  *dsl.Node
	stale staleKeys
	// replays is set if the table cannot be scanned, so that a rebuild must compute its rows first.
	replays bool
	rows    *tablerows.Copy // that result
}

// staleKeys is how a refresh finds the keys that the target must lose.
type staleKeys uint8

const (
	ignoreStale staleKeys = iota // there are none, or the user accepts them
	deleteStale                  // they are the table's keys whose rows do not reach the sink
	sweepStale                   // they are the topic's keys that the refresh does not write
)

func (r *refresh) table() *dsl.Node { return plan.PathTo(r.sink.Inputs[0][0]).Origin }

// refreshEpochRows bounds an epoch of a refresh whose sink is outside the log, which counts no bytes.
const refreshEpochRows = 1 << 18

// refresher runs refreshes on the coordinator's goroutine, while there is no generation.
type refresher struct {
	c     *coordinator
	build *builder
	rows  int // written in the open epoch
}

// refreshSinks runs the refreshes that are due. It returns errStopped if the run was asked to end.
func (c *coordinator) refreshSinks() (err error) {
	p := c.p
	if len(p.refreshes) == 0 {
		return nil
	}
	run := &refresher{c: c, build: p.newBuilder(c.ctx)}
	defer func() { err = errors.Join(err, run.build.close()) }()
	p.tentative, c.began = true, time.Now()
	if p.ledgers, err = run.build.openLedgers(); err != nil {
		return err
	}
	for len(p.refreshes) > 0 {
		r := p.refreshes[0]
		p.logger.Info("writing a table to its sink again", "sink", r.sink.Name)
		if err := run.write(r); err != nil {
			return err
		}
		id, prints := p.last.targetID(r.sink), p.last.fingerprints
		prints.Targets[id] = p.last.targetRecord(r.sink)
		prints.confirm(id)
		if err := run.commit(); err != nil {
			p.last.beginRefreshes(p.refreshes)
			return err
		}
		p.refreshes = p.refreshes[1:]
		p.endIsolation()
	}
	p.finalizeStates() // undoes what the operators did when they were opened
	return nil
}

func (run *refresher) write(r *refresh) error {
	side, err := run.build.sideChain(r.sink)
	if err != nil {
		return err
	}
	if _, ledger := run.c.p.ledgers.of(r.sink); ledger != nil && r.stale == deleteStale {
		if err := ledger.Withdraw(side.write); err != nil {
			return err
		}
	} else if ledger != nil {
		ledger.Forget()
	}
	switch r.stale {
	case deleteStale:
		return run.scan(r, newKeyDeleter(side, r).Push)
	case sweepStale:
		return run.sweep(r, side)
	}
	return run.scan(r, side.first.Push)
}

// scan passes the table's rows to push, and commits whenever the epoch is full.
func (run *refresher) scan(r *refresh, push func(*columnar.Batch) error) error {
	emit := func(b *columnar.Batch) error {
		if err := push(b); err != nil {
			return err
		}
		return run.wrote(b.Len())
	}
	if r.rows != nil {
		return r.rows.Scan(emit)
	}
	return run.c.p.backend.scanTable(r.table(), emit)
}

// sweep writes the table to its topic, then a tombstone for every other key there.
func (run *refresher) sweep(r *refresh, side *sideChain) error {
	topic, out := r.sink.Sink.Topic, side.sink.out
	stale, err := run.c.p.keysOf(run.c.ctx, topic, func([]byte) (bool, error) { return true, nil })
	if err != nil {
		return fmt.Errorf("sink %s: read the keys of %s: %w", r.sink.Name, topic, err)
	}
	log := out.w
	out.w = keyTracker{log, topic, stale}
	err = run.scan(r, side.first.Push)
	out.w = log
	for k := range stale {
		if err == nil {
			err = out.Append(topic, k.partition, time.Now().UnixMilli(), []byte(k.key), nil)
		}
		if err == nil {
			err = run.wrote(1)
		}
	}
	return err
}

func (run *refresher) wrote(rows int) error {
	p := run.c.p
	if run.rows += rows; run.rows < refreshEpochRows && p.uncommitted.Load() < p.limits.bytes {
		return nil
	}
	if err := run.commit(); err != nil || !run.c.stopped() {
		return err
	}
	return errStopped
}

func (run *refresher) commit() error {
	c, p := run.c, run.c.p
	if err := run.build.flushSideChains(); err != nil {
		return err
	}
	if _, err := p.ledgers.record(); err != nil {
		return err
	}
	if err := p.commit(c.ctx, newEpoch(p.last.number.Load()+1), newBarrierAcks(0)); err != nil {
		return err
	}
	run.rows, c.began, p.last.unannounced = 0, time.Now(), false
	return nil
}

// keyTracker removes from stale the keys that are written to a topic.
type keyTracker struct {
	writer
	topic string
	stale map[topicKey]bool
}

// Append implements writer.
func (t keyTracker) Append(topic string, partition int32, ms int64, key, value []byte, headers ...client.Header) error {
	err := t.writer.Append(topic, partition, ms, key, value, headers...)
	if err == nil && topic == t.topic {
		delete(t.stale, topicKey{partition, string(key)})
	}
	return err
}
