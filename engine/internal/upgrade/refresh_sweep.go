package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// A sweep is a refresh that lists the keys in the sink's target, and deletes the keys that the table no longer has.

// sweepTopic writes the table, then deletes every key of the sink's topic that it has not written, and that is not spared.
func (r *refresher) sweepTopic(ctx context.Context, side *dataflow.SideChain) (err error) {
	topic, stale := r.sink.Sink.Topic, &topicKeys{bag: r.state.NewBag()}
	defer func() { err = errors.Join(err, stale.bag.Close()) }()
	spared := r.sparedKeys()
	if err := stale.read(ctx, r.log, topic, func(key []byte) (bool, error) { return !spared.hasRecordKey(key), nil }); err != nil {
		return fmt.Errorf("sink %s: %w", r.sink.Name, err)
	}
	log := r.commits.Txn.Log
	r.commits.Txn.Log = keyTracker{log, topic, stale}
	r.commits.Begin()
	err = r.scan(r.counted(ctx, side.Push))
	r.commits.Txn.Log = log
	if err != nil {
		return err
	}
	out := r.commits.Txn.NewWriter(ctx).(connector.BatchWriter)
	tag := client.Header{Key: []byte(sinkwatermark.Header), Value: r.plan.RefreshHeader(r.sink).Append(nil)}
	tombstone := []client.Message{{BatchHeader: func() client.Header { return tag }}}
	return stale.each(func(partition int32, key []byte) error {
		tombstone[0].Partition, tombstone[0].Key = partition, key
		tombstone[0].TimestampMs = time.Now().UnixMilli()
		if _, err := out.AppendAll(topic, tombstone); err != nil {
			return err
		}
		return r.count(ctx, 1)
	})
}

// keyTracker removes from stale the keys that are written to a topic.
type keyTracker struct {
	commit.Writer
	topic string
	stale *topicKeys
}

// AppendAll implements commit.Writer. Sinks write through no other method.
func (t keyTracker) AppendAll(topic string, messages []client.Message) (int, error) {
	n, err := t.Writer.AppendAll(topic, messages)
	for i := 0; i < n && topic == t.topic; i++ {
		if err := t.stale.remove(messages[i].Partition, messages[i].Key); err != nil {
			return i, err
		}
	}
	return n, err
}

// sweepRemote writes a table to a sink with an outbox, and deletes the other keys that the target lists.
//
// The deletes go through the outbox like any row, so a replaced worker can do no harm. They precede the table's rows,
// because the target may spell a key in its own way, and such a key then looks stale.
func (r *refresher) sweepRemote(ctx context.Context, side *dataflow.SideChain) (err error) {
	if err := r.epochs.Drain(ctx); err != nil { // the target cannot list the keys of rows that wait
		return err
	}
	stale, held := r.state.NewBag(), r.state.NewBag()
	defer func() { err = errors.Join(err, stale.Close(), held.Close()) }()
	if err := r.listKeys(ctx, stale); err != nil {
		return fmt.Errorf("sink %s: list the keys of %s: %w", r.sink.Name, r.sink.Sink.Target, err)
	}
	r.commits.Begin()
	rows, key := tablerows.NewCopy(r.sink.Inputs[0][0].Schema(), held), plan.KeyColumns(r.sink)
	push := side.Divert(func(b *columnar.Batch) error {
		return cmp.Or(eachKey(b, key, stale.Remove), rows.Write(b, nil), rows.Committed(ctx))
	})
	if err := r.scan(r.counted(ctx, side.Push)); err != nil {
		return err
	}
	var failed error
	deletes := side.Deletes(r.counted(ctx, side.Write))
	err = stale.Each(nil, func(key []byte) bool {
		failed = deletes.Delete(key)
		return failed == nil
	})
	if err := cmp.Or(failed, err); err != nil {
		return err
	}
	if err := deletes.Flush(); err != nil {
		return err
	}
	return rows.Scan(r.counted(ctx, push))
}

// listKeys adds to bag the keys in a sink's target, and the keys of rows that are not delivered yet. It leaves out
// spared keys.
func (r *refresher) listKeys(ctx context.Context, bag *statestore.Bag) error {
	add := func(key []byte) error { return bag.Add(key, 1) }
	spared := r.sparedKeys()
	var columns []int
	for _, name := range r.sink.Table.Key {
		columns = append(columns, r.sink.Schema.Index(name))
	}
	undelivered := func(b *columnar.Batch) error {
		return eachKey(spared.others(b, r.sink.Schema.Index(spared.column)), columns, add)
	}
	if err := r.epochs.ScanUndelivered(ctx, r.sink, undelivered); err != nil {
		return err
	}
	all := make([]int, len(r.sink.Table.Key))
	for i := range all {
		all[i] = i
	}
	return r.sink.Sink.Outbox.Keys(ctx, r.env(r.sink), func(b *columnar.Batch) error {
		return eachKey(spared.others(b, slices.Index(r.sink.Table.Key, spared.column)), all, add)
	})
}

func eachKey(b *columnar.Batch, columns []int, do func(key []byte) error) error {
	var keys tablerows.Encoder
	keys.Columns(b, columns, 1)
	for i := range b.Selected() {
		if err := do(keys.Key(i)); err != nil {
			return err
		}
	}
	return nil
}
