package topic

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pertable"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/operators/columnar"
)

// sweepKeys is about the most keys that a sweep has in memory. It reads a larger topic in rounds.
const sweepKeys = 2 << 20

// copyState is the sink's own part of a copy's state. Queries read it too.
type copyState = connector.TopicCopy

// copyWrite is one step.
type copyWrite struct {
	*copies
	*pertable.Step
	copyState
	single       *sink
	starts, ends logrange.Offsets // before the step, if Old is set
}

// Write implements pertable.Target.
func (cs *copies) Write(ctx context.Context, step *pertable.Step) error {
	if !step.Begins && !keepsNames(step.State.Source, step.Next.Source) {
		return pertable.ErrStale
	}
	w := &copyWrite{copies: cs, Step: step, copyState: pertable.Own[copyState](step.State)}
	err := cs.failure(w.run(ctx))
	if err == nil || errors.Is(err, connectors.ErrTransient) {
		return err
	}
	// The other tables need the producer, and an abort can fence a successor.
	if err := cs.txn.End(ctx, false); err != nil {
		return connectors.Transient(err)
	}
	return cmp.Or(pertable.Confirm(ctx, cs.env), err)
}

func (w *copyWrite) run(ctx context.Context) error {
	topic, err := w.client.DescribeTopic(ctx, w.Name.Table)
	if errors.Is(err, client.ErrUnknownTopic) || err == nil && w.TopicID != "" && w.TopicID != idOf(topic) {
		return pertable.ErrChanged
	} else if err != nil {
		return err
	}
	w.TopicID = idOf(topic)
	if err := w.findOld(ctx); err != nil {
		return err
	}
	out := txnWriter{w.txn, make([]int64, len(topic.Partitions))}
	if err := w.writeRows(ctx, out); err != nil {
		return err
	}
	if w.Removed != nil {
		if err := w.remove(ctx); err != nil {
			return err
		}
	}
	if w.Complete() && w.Old != nil {
		if err := w.sweep(ctx, func([]byte) bool { return true }); err != nil {
			return err
		}
		w.From, w.To = w.Old, map[int32]int64{}
		for tp, end := range w.ends {
			w.To[tp.Partition] = end
		}
		for partition, records := range out.appended {
			w.To[int32(partition)] += records
		}
		w.Old = nil
	}
	w.Next.SetOwn(w.copyState)
	return w.Save(ctx, w.Copy, w.Next)
}

func (w *copyWrite) findOld(ctx context.Context) (err error) {
	replaces := w.Clears || w.Removed != nil
	if replaces || w.Old != nil {
		w.starts, w.ends, err = w.bounds(ctx, w.Name.Table)
	}
	if replaces {
		w.Old = map[int32]int64{}
		for tp, end := range w.ends {
			w.Old[tp.Partition] = end
		}
	}
	return err
}

func (w *copyWrite) writeRows(ctx context.Context, out txnWriter) (err error) {
	if w.single, err = w.newSink(w.Name.Table, w.Next.Shape); err != nil {
		return pertable.Rejected(err)
	}
	var rejected error
	for b, err := range w.Rows().Batches(ctx) {
		if err == nil {
			err = w.single.Write(b.Batch, out, func(_ int32, why error) { rejected = pertable.Rejected(why) })
		}
		if err := cmp.Or(err, rejected); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes the rows of pertable.Step.Removed. The other old ones stay.
func (w *copyWrite) remove(ctx context.Context) error {
	removed, err := newRemovedKeys(w.Step)
	if err != nil {
		return err
	}
	err = w.sweep(ctx, removed.has)
	w.Old = nil
	return cmp.Or(err, removed.err)
}

// sweep writes a tombstone for each chosen key whose last record is an old row.
func (w *copyWrite) sweep(ctx context.Context, chosen func(key []byte) bool) error {
	var records int64
	for tp, start := range w.starts {
		records += max(w.Old[tp.Partition]-start, 0)
	}
	// Compaction leaves far fewer records than offsets.
	if records > sweepKeys {
		records = 0
		if err := w.read(ctx, w.starts, w.ends, func(client.TopicPartition, *client.Records) { records++ }); err != nil {
			return err
		}
	}
	rounds := uint64(records+sweepKeys-1) / sweepKeys
	for round := range rounds {
		old, err := w.oldKeys(ctx, func(key []byte) bool { return columnar.HashKey(key)%rounds == round && chosen(key) })
		if err != nil {
			return err
		}
		for key, partition := range old {
			if err := w.txn.Append(w.Name.Table, partition, time.Now().UnixMilli(), []byte(key), nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// oldKeys returns the partitions of the chosen keys that neither an earlier step nor this one has written again.
func (w *copyWrite) oldKeys(ctx context.Context, chosen func(key []byte) bool) (map[string]int32, error) {
	old := map[string]int32{}
	err := w.read(ctx, w.starts, w.ends, func(tp client.TopicPartition, r *client.Records) {
		if r.Value == nil || r.Offset >= w.Old[tp.Partition] {
			delete(old, string(r.Key))
		} else if r.Key != nil && chosen(r.Key) {
			old[string(r.Key)] = tp.Partition
		}
	})
	if err != nil {
		return nil, err
	}
	for b, err := range w.Rows().Batches(ctx) {
		if err != nil {
			return nil, err
		}
		for row := range b.Selected() {
			key, _ := w.single.key.encode(b.Batch, row) // writeRows has succeeded
			delete(old, string(key))
		}
	}
	return old, nil
}

// txnWriter is a transaction as the connectors.LogWriter of one topic.
type txnWriter struct {
	*client.TxnProducer
	appended []int64 // records, by partition
}

func (w txnWriter) Partitions(string) (int32, error) { return int32(len(w.appended)), nil }

func (w txnWriter) Append(topic string, partition int32, timestampMs int64, key, value []byte) error {
	w.appended[partition]++
	return w.TxnProducer.Append(topic, partition, timestampMs, key, value)
}
