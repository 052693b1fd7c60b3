package overview

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/wait"
)

// ErrUnknownPipeline means that no pipeline of the name has run on the cluster.
var ErrUnknownPipeline = errors.New("unknown pipeline")

// Observer follows one pipeline, so that each Overview reads only what is new. It is safe for concurrent use.
type Observer struct {
	name string
	own  *monitor.Progress // the progress of this process; nil unless it is one of the pipeline's workers

	lock           wait.Lock // guards the fields below, and is held across requests
	splits, shards tail
	last           lastRecord
	records        []committed.Record // the last epoch of each shard, as of the present read
	reports        monitor.Reports
	waiting        logrange.FirstRecords
	status         *statuslog.Topic
}

// New returns an observer of a pipeline. own is the progress of this process if it is one of the workers.
func New(name string, own *monitor.Progress) *Observer {
	return &Observer{
		name: name, own: own, lock: wait.NewLock(), status: statuslog.NewTopic(name),
		splits: tail{keys: []string{committed.EpochKey, committed.DeltaKey, committed.LayoutKey}},
		shards: tail{keys: []string{committed.EpochKey, committed.StatsKey}, window: shardsWindow},
		last:   lastRecord{tail: tail{keys: []string{committed.EpochKey, committed.DeltaKey}, window: recordWindow}},
	}
}

// Overview describes the pipeline as it is now.
func (o *Observer) Overview(ctx context.Context, c *client.Client) (Overview, error) {
	if !o.lock.Acquire(ctx) {
		return Overview{}, ctx.Err()
	}
	defer o.lock.Release()
	all, err := o.read(ctx, c)
	if err == nil && all.Status == monitor.StatusLost { // read again, since a worker may have joined and reported after the group was read
		return o.read(ctx, c)
	}
	return all, err
}

func (o *Observer) read(ctx context.Context, c *client.Client) (_ Overview, err error) {
	f := &facts{shards: make([]shardFacts, 1)}
	o.records = nil
	if f.workers, err = membership.Describe(ctx, c, o.name); err != nil {
		return Overview{}, err
	}
	reported, warning := false, ""
	switch err := o.status.CatchUp(ctx, c); {
	case err == nil:
		f.board, reported = o.status.Board(), true
	case errors.Is(err, client.ErrNotAuthorized):
		warning = "failures, pauses and counters are not shown: that needs read on the topic " + o.status.Name()
	case !errors.Is(err, client.ErrUnknownTopic):
		return Overview{}, err
	}
	if err := o.readOffsets(ctx, c, f); err != nil {
		return Overview{}, err
	}
	switch err := o.readLayout(ctx, c, f); {
	case errors.Is(err, client.ErrNotAuthorized) && (len(f.workers) > 0 || f.shards[0].epoch > 0 || reported):
		f.denied = true
	case errors.Is(err, ErrUnknownPipeline) && reported: // the pipeline has a status topic, but has never started
	case err != nil:
		return Overview{}, err
	}
	if err := o.last.catchUp(ctx, c, o.name+topicname.SplitsSuffix, f.lastSingleEpoch()); err != nil {
		return Overview{}, err
	}
	if f.layout == nil && !f.denied {
		o.addLastEpoch(ctx, c, f)
	}
	if !reported {
		f.totals = f.totals.WithoutCauses() // the status topic guards the text of errors
	}
	if f.shards[0].epoch == 0 && o.last.denied {
		warning = cmp.Or(warning, "the epoch is not shown: that needs read on the topic "+o.name+topicname.SplitsSuffix)
	} else if f.shards[0].epoch == 0 {
		f.shards[0].epoch = o.last.Epoch
	}
	if err := o.readEnds(ctx, c, f); err != nil {
		return Overview{}, err
	}
	o.readWaitingTimes(ctx, c, f)
	f.now = time.Now()
	all := f.overview()
	all.Warning = warning
	if all.EmptyTopics, err = f.emptyTopics(ctx, c, all); err != nil {
		return Overview{}, err
	}
	if o.own != nil {
		all.Stats = nil
	}
	if stats, ok := o.reports.Sum(o.own); ok && f.layout != nil {
		stats.Epoch, stats.LastCommit = all.Epoch, all.LastCommit
		all.Stats = &stats
	}
	return all, nil
}

// lastSingleEpoch returns the last epoch that the splits topic should have.
func (f *facts) lastSingleEpoch() uint64 {
	if f.layout != nil {
		return f.layout.Epoch
	}
	return f.shards[0].epoch
}

// addLastEpoch adds the time and the totals of a single shard's last commit.
func (o *Observer) addLastEpoch(ctx context.Context, c *client.Client, f *facts) {
	f.shards[0].committed, f.totals = time.UnixMilli(o.last.AtMs), o.last.Totals
	if o.last.AtMs == 0 {
		f.shards[0].committed = lastWrite(ctx, c, o.name+topicname.SplitsSuffix)
	}
	if o.last.Epoch == 0 && !o.last.denied {
		f.totals = monitor.Totals{}
	}
}

// readLayout reads the layout and the state of its shards. If the group shows that there is only one shard, it does not
// read the splits and shards topics: their records need more ACLs, and the first read can take long.
func (o *Observer) readLayout(ctx context.Context, c *client.Client, f *facts) error {
	mayDistribute := func(w membership.Worker) bool {
		return w.Workers > 1 || slices.ContainsFunc(w.Assigned, func(shard int) bool { return shard > 0 })
	}
	assigned := slices.ContainsFunc(f.workers, func(w membership.Worker) bool { return len(w.Assigned) > 0 })
	if assigned && !slices.ContainsFunc(f.workers, mayDistribute) {
		return nil
	}
	shards, err := c.DescribeTopic(ctx, o.name+topicname.ShardsSuffix)
	switch neverDistributed := errors.Is(err, client.ErrUnknownTopic) || errors.Is(err, client.ErrNotAuthorized) && !assigned; {
	case neverDistributed && (f.shards[0].epoch > 0 || len(f.workers) > 0):
		return nil
	case neverDistributed: // the group's offsets have expired, or there is no such pipeline
		_, err := o.readSplits(ctx, c, f)
		return err
	case err != nil:
		return err
	}
	l, err := o.readSplits(ctx, c, f)
	if err != nil || !l.Distributed() {
		return err
	}
	if l.Shards > len(shards.Partitions) {
		return fmt.Errorf("topic %s has %d partitions, but the pipeline has %d shards", shards.Name, len(shards.Partitions), l.Shards)
	}
	if err := o.shards.catchUp(ctx, c, shards, l.Shards); err != nil {
		return err
	}
	f.layout = l
	f.shards, err = o.decodeShards(l)
	for _, r := range o.records {
		f.totals = monitor.SumTotals(f.totals, r.Totals)
	}
	return err
}

// readSplits returns the last layout, or nil, and sets the epoch and the totals that the splits topic has.
func (o *Observer) readSplits(ctx context.Context, c *client.Client, f *facts) (l *layout.Layout, err error) {
	if found, err := o.splits.readFirst(ctx, c, o.name+topicname.SplitsSuffix); !found {
		return nil, cmp.Or(err, fmt.Errorf("%w %q", ErrUnknownPipeline, o.name))
	}
	var last committed.Record
	err = errors.Join(o.splits.decodeEpoch(&last), o.splits.decode(0, committed.LayoutKey, &l))
	f.shards[0].epoch, f.totals = last.Epoch, last.Totals
	return l, err
}

func (o *Observer) decodeShards(l *layout.Layout) ([]shardFacts, error) {
	shards, reports := make([]shardFacts, l.Shards), make([][]byte, l.Shards)
	for k := range shards {
		var last committed.Record
		if err := o.shards.decode(k, committed.EpochKey, &last); err != nil {
			return nil, err
		}
		if last.Epoch <= l.Epoch { // the record belongs to an earlier layout
			shards[k] = shardFacts{epoch: l.Epoch, committed: o.splits.last(0, committed.LayoutKey).at}
			continue
		}
		o.records = append(o.records, last)
		shards[k] = shardFacts{epoch: last.Epoch, committed: o.shards.last(k, committed.EpochKey).at, rows: last.Totals.Pipeline().In}
		if at := last.Lockstep; at != nil {
			shards[k].draining, shards[k].quiet = at.Draining, at.Quiet
		}
		reports[k] = o.shards.last(k, committed.StatsKey).value
	}
	o.reports.Update(reports)
	return shards, nil
}

// decode decodes the last value of a key, if it has one.
func (t *tail) decode(partition int, key string, into any) error {
	if value := t.last(partition, key).value; value != nil {
		if err := json.Unmarshal(value, into); err != nil {
			return fmt.Errorf("record %q in partition %d of topic %s: %w", key, partition, t.topic.Name, err)
		}
	}
	return nil
}

// decodeEpoch decodes the last epoch of a splits topic.
func (t *tail) decodeEpoch(into *committed.Record) error {
	if err := t.decode(0, committed.EpochKey, into); err != nil {
		return err
	}
	return into.ApplyDelta(t.last(0, committed.DeltaKey).value)
}

// lastWrite returns the highest committed timestamp in a topic's first partition, or zero if it
// is unknown. Every epoch of a single shard writes to the splits topic as it commits.
func lastWrite(ctx context.Context, c *client.Client, topic string) time.Time {
	const maxTimestamp = -3 // KIP-734
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp = maxTimestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = int8(client.ReadCommitted)
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
	resp, err := req.RequestWith(ctx, c.Cluster())
	if err != nil {
		return time.Time{}
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.Timestamp > 0 {
				return time.UnixMilli(p.Timestamp)
			}
		}
	}
	return time.Time{}
}
