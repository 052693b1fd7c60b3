package committed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shuffle"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// While a pipeline is distributed, the splits topic keeps the record of the epoch that has committed the layout. Each
// shard writes its own records to its partition of <pipeline>.shards, which is compacted:
//
//	epoch  a Record with what has changed since the layout's epoch; it belongs to an earlier layout unless its epoch is later
//	stats  the shard's counters, once a second
//
// Every other record, such as a split's position, is written by only one shard and stays in the splits topic.

// The keys of the layout in the splits topic, and of a shard's counters in the shards topic.
const (
	LayoutKey = "layout"
	StatsKey  = "stats"
)

// Lockstep is the part of a Record that only a shard has.
type Lockstep struct {
	Offsets shuffle.Offsets  `json:"offsets"` // how far the shard has read the exchange topic
	Fronts  []exchange.Front `json:"fronts"`  // the watermarks that the shard's tasks have been given, by hop
	// Balance is the number of rows that the shard has sent in this layout, less the number that it has processed, by
	// hop. The sum over all shards is the number of rows in transit.
	Balance []int64 `json:"balance,omitempty"`
	// Draining and Quiet repeat the flags of the shard's barrier. A quiet shard is draining, and has nothing left to
	// send. An epoch in which all shards are quiet is a cut.
	Draining bool `json:"draining,omitempty"`
	Quiet    bool `json:"quiet,omitempty"`
}

func shardPartition(p *plan.Plan, shard int) client.TopicPartition {
	return client.TopicPartition{Topic: p.ShardsTopic(), Partition: int32(shard)}
}

// Home returns the partition to which this shard writes its epoch records. The metadata of the group's offset for that
// partition is the commit ID.
func (c *Epoch) Home() client.TopicPartition { return home(c.plan, c.Layout, c.shard) }

func home(p *plan.Plan, l *layout.Layout, shard int) client.TopicPartition {
	if l.Distributed() {
		return shardPartition(p, shard)
	}
	return splitsPartition(p)
}

// ChangeLayout makes the next epoch commit a layout. The committed copy gets that epoch's number as its Epoch.
func (c *Epoch) ChangeLayout(next *layout.Layout) { c.nextLayout, c.mustCommit = next, true }

// AddShard records where a shard stands in the exchange, and its counters unless they are nil.
func (o *Outcome) AddShard(at *Lockstep, stats []byte) error {
	o.lockstep = at
	if stats == nil {
		return nil
	}
	tp := o.last.Home()
	return o.w.Append(tp.Topic, tp.Partition, time.Now().UnixMilli(), []byte(StatsKey), stats)
}

// writeEpoch writes the epoch's record: to the shards topic in a distributed pipeline, and otherwise to the splits topic,
// after any new layout that the epoch commits.
func (o *Outcome) writeEpoch(r *Record) error {
	c := o.last
	if c.Layout.Distributed() {
		own := Record{Lockstep: o.lockstep}
		own.overlay(r, true)
		own.Terms = own.Terms.after(c.Layout.Epoch)
		return writeTo(o.w, c.Home(), EpochKey, own)
	}
	if c.nextLayout != nil {
		next := *c.nextLayout
		next.Epoch, o.layout = o.Epoch, &next
		if err := c.write(o.w, LayoutKey, next); err != nil {
			return err
		}
	}
	return o.writeRecord(r)
}

// overlay adds what a shard has committed to r, the record of the epoch that began the layout. first is set for shard 0.
// The fields that describe the pipeline, such as names and fingerprints, stay as they are: if a new version only drains
// the layout, package upgrade must still review its edits at the cut.
func (r *Record) overlay(shard *Record, first bool) {
	r.Terms = r.Terms.joined(shard.Terms)
	r.Epoch, r.AtMs = max(r.Epoch, shard.Epoch), max(r.AtMs, shard.AtMs)
	r.Offsets, r.Watermarks = merged(r.Offsets, shard.Offsets), merged(r.Watermarks, shard.Watermarks)
	r.Highest = merged(r.Highest, shard.Highest)
	r.Totals = monitor.SumTotals(r.Totals, shard.Totals)
	r.TopicIDs, r.Unfinished = merged(r.TopicIDs, shard.TopicIDs), merged(r.Unfinished, shard.Unfinished)
	r.Emitted = merged(r.Emitted, nil)
	for as, at := range shard.Emitted {
		if was, known := r.Emitted[as]; !known || at > was {
			r.Emitted[as] = at
		}
	}
	x, own := &r.Changelog, &shard.Changelog
	x.Starts = highest(x.Starts, own.Starts)
	x.Ends = highest(x.Ends, own.Ends)
	x.Renewed = max(x.Renewed, own.Renewed)
	if first {
		r.Outboxes = shard.Outboxes
		r.UIDs = shard.UIDs
		r.Records = shard.Records
		r.Ended = shard.Ended
	}
	r.Ended = maps.Clone(r.Ended)
	maps.DeleteFunc(r.Ended, func(as string, _ bool) bool { return !shard.Ended[as] })
}

// highest returns a new slice with the greater offset of each partition.
func highest(a, b []int64) []int64 {
	if len(a) < len(b) {
		a, b = b, a
	}
	all := slices.Clone(a)
	for i, offset := range b {
		all[i] = max(all[i], offset)
	}
	return all
}

// merged returns a new map with the entries of both. Those of b win.
func merged[V any](a, b map[string]V) map[string]V {
	all := make(map[string]V, len(a)+len(b))
	maps.Copy(all, a)
	maps.Copy(all, b)
	return all
}

// readShard returns the last record that a shard has committed in a layout, or the zero Record. offsets holds the group's
// committed offsets, or is nil.
func (l *Log) readShard(ctx context.Context, of *layout.Layout, shard int, offsets map[client.TopicPartition]client.Committed) (r Record, err error) {
	tp := shardPartition(l.plan, shard)
	err = l.readLastEpoch(ctx, tp, offsets[tp], func() (uint64, error) {
		r, err = l.readLastRecord(ctx, tp)
		return max(r.Epoch, of.Epoch), err
	})
	if err != nil {
		return Record{}, fmt.Errorf("read %s: %w", tp, err)
	}
	if r.Epoch <= of.Epoch {
		return Record{}, nil
	}
	return r, nil
}

// readLastRecord returns the last epoch record in a partition of the shards topic. It reads backwards, since the active
// segment holds the records of many thousands of epochs.
func (l *Log) readLastRecord(ctx context.Context, tp client.TopicPartition) (r Record, err error) {
	starts, ends, err := l.bounds(ctx, tp)
	start, end := starts[tp], ends[tp]
	var epoch []byte
	for from, back := end, int64(64); err == nil && from > start && epoch == nil; back *= 8 {
		from = max(start, end-back)
		err = l.readRange(ctx, tp, from, end, func(record *client.Records) {
			if string(record.Key) == EpochKey {
				epoch = append(epoch[:0], record.Value...)
			}
		})
	}
	if err == nil && epoch != nil {
		err = json.Unmarshal(epoch, &r)
	}
	return r, err
}

// bounds returns the offsets at which a read of whole partitions starts and ends.
func (l *Log) bounds(ctx context.Context, all ...client.TopicPartition) (starts, ends logrange.Offsets, err error) {
	until := client.HighWatermark
	if l.readOnly {
		until = client.LastStable // do not wait for the running pipeline's transaction
	}
	if ends, err = l.client.ListOffsets(ctx, until, all...); err == nil {
		starts, err = l.client.ListOffsets(ctx, client.Earliest, all...)
	}
	return starts, ends, err
}

// readRange calls do for the committed records in [from, to), and perhaps for later ones.
func (l *Log) readRange(ctx context.Context, tp client.TopicPartition, from, to int64, do func(*client.Records)) error {
	reader := logrange.Reader{Client: l.client, Options: client.FetcherOptions{Isolation: client.ReadCommitted}, End: logrange.MayPassEnd}
	return reader.ReadPartition(ctx, tp, from, to, func(r *client.Records) error { do(r); return nil })
}

// readShards returns the records of all shards of a layout.
func (l *Log) readShards(ctx context.Context, of *layout.Layout, offsets map[client.TopicPartition]client.Committed) ([]Record, error) {
	all, errs := make([]Record, of.Shards), make([]error, of.Shards)
	var reading sync.WaitGroup
	for shard := range all {
		reading.Go(func() { all[shard], errs[shard] = l.readShard(ctx, of, shard, offsets) })
	}
	reading.Wait()
	return all, cmp.Or(errs...)
}

// scanShards adds the shards' records to the recovery scan of a distributed pipeline. A preview reads all shards. A
// take-over reads only its own shard, and must not mistake the progress of the other shards for moved offsets.
func (l *Log) scanShards(ctx context.Context, s *RecoveryScan, policy ResumePolicy) error {
	of, record := s.Recorded.Layout, &s.Recorded.Epoch
	s.LostRows = of != nil && of.LostRows
	if l.shard != 0 && (!of.Distributed() || l.shard >= of.Shards || of.Broken != "") {
		return ErrNoShare
	}
	if !of.Distributed() {
		return nil
	}
	all, cause, err := l.inspectShards(ctx, of, s.offsets)
	switch {
	case l.mayIgnore(err):
		clear(s.offsets)
		return nil
	case err != nil:
		return err
	case cause != "" && l.readOnly:
		recovery, err := l.LossyRecovery(ctx, &BrokenLayout{of, cause})
		if err != nil {
			return err
		}
		*record, s.LostRows = recovery.record, len(recovery.Lost) > 0
		return recovery.Refusal(policy)
	case cause != "":
		return &BrokenLayout{of, cause}
	case l.readOnly:
		for shard, r := range all {
			if r.Epoch > 0 {
				r.Changelog = r.extent(s.offsets[shardPartition(l.plan, shard)].Metadata)
				record.overlay(&r, shard == 0)
			}
		}
		return nil
	}
	own := all[0]
	if own.Epoch > 0 {
		record.overlay(&own, l.shard == 0)
		record.Lockstep = own.Lockstep
	}
	record.Totals = own.Totals // the splits topic keeps the rest
	if l.shard != 0 {
		record.Outboxes, record.Records = nil, 0
	}
	maps.DeleteFunc(s.offsets, func(tp client.TopicPartition, _ client.Committed) bool {
		return tp != shardPartition(l.plan, l.shard) && (tp.Topic == l.plan.ShardsTopic() || !l.scansPartition(of, tp))
	})
	return nil
}

// ErrNoShare means that the layout has no such shard now.
var ErrNoShare = errors.New("the layout has no share for this shard")

// scansPartition reports whether a recovery scan concerns a partition of a source's topic. A shard's take-over scans only
// the partitions that the shard reads.
func (l *Log) scansPartition(of *layout.Layout, tp client.TopicPartition) bool {
	return l.readOnly || !of.Distributed() || of.Reader(tp.Topic, tp.Partition) == l.shard
}

// Flusher is a Writer that can wait until the log has its records.
type Flusher interface {
	Writer
	Flush(ctx context.Context) error
}

// Gather writes the epoch that ends a layout at its cut. It merges the shards' records into one record, so that the
// splits topic holds what one process could have committed. It returns the resulting layout, how far each shard has read
// the exchange, and the offsets to commit. The last two are nil if another worker has already ended the layout.
func (l *Log) Gather(ctx context.Context, w Flusher, ended *layout.Layout, attempt uint64) (now *layout.Layout, read []shuffle.Offsets, offsets map[client.TopicPartition]client.Committed, err error) {
	recorded, err := l.readSplits(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	if recorded.Layout == nil || layout.Newer(ended, recorded.Layout) != ended {
		return recorded.Layout, nil, nil, nil
	}
	all, err := l.readShards(ctx, ended, nil)
	if err != nil {
		return nil, nil, nil, err
	}
	record := &recorded.Epoch
	for shard, r := range all {
		if r.Lockstep == nil || !r.Lockstep.Quiet || r.Epoch != all[0].Epoch {
			return nil, nil, nil, fmt.Errorf("%w: topic %s lacks the last epoch of shard %d", connectors.ErrTransient, l.plan.ShardsTopic(), shard) // a take-over finds the broken layout
		}
		record.overlay(&r, shard == 0)
		read = append(read, r.Lockstep.Offsets)
	}
	now, offsets, err = l.writeCut(ctx, w, *ended, record, attempt)
	return now, read, offsets, err
}

// writeCut writes the merged record of all shards as the next epoch. It returns the layout, marked as cut, and the
// offsets to commit.
func (l *Log) writeCut(ctx context.Context, w Flusher, cut layout.Layout, record *Record, attempt uint64) (*layout.Layout, map[client.TopicPartition]client.Committed, error) {
	record.Terms = record.Terms.with(commitOf(attempt, record.Epoch+1), cut.Shards)
	record.Epoch++
	cut.Epoch, cut.Cut = record.Epoch, true
	tp := splitsPartition(l.plan)
	if err := cmp.Or(writeTo(w, tp, LayoutKey, cut), writeTo(w, tp, EpochKey, record), w.Flush(ctx)); err != nil {
		return nil, nil, err
	}
	offsets, err := l.client.FetchOffsets(ctx, l.plan.Graph.Name, false)
	if err != nil {
		return nil, nil, err
	}
	watermarks := sinkwatermark.CommittedIn(offsets[shardPartition(l.plan, 0)].Metadata)
	id := sinkwatermark.WithCommitted(offsetmeta.CommitID(record.Epoch, attempt), watermarks)
	id = offsetmeta.WithOutdated(id, record.Outdates)
	return &cut, map[client.TopicPartition]client.Committed{tp: {Offset: w.EndOffset(tp), LeaderEpoch: -1, Metadata: id}}, nil
}

// WatchLayout calls seen with every layout that is committed, until ctx ends or the log fails.
func (l *Log) WatchLayout(ctx context.Context, seen func(*layout.Layout)) error {
	tp := splitsPartition(l.plan)
	starts, err := l.client.ListOffsets(ctx, client.Earliest, tp)
	if err != nil {
		return err
	}
	return l.readRange(ctx, tp, starts[tp], math.MaxInt64, func(record *client.Records) {
		if string(record.Key) != LayoutKey {
			return
		}
		if next := new(layout.Layout); json.Unmarshal(record.Value, next) == nil { // a take-over reports a layout that does not parse
			seen(next)
		}
	})
}
