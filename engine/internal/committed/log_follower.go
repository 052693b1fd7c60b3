package committed

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/plan"
)

// Follower tails the splits topic, and so keeps up with the epochs of whichever worker runs the pipeline. One goroutine
// at a time uses it.
type Follower struct {
	log         *Log
	next        int64 // offset in the splits topic
	text, delta []byte
	last        Record

	layout *layout.Layout
	before History // the history in the splits topic's record, without the shards' commits
}

// NewFollower returns a follower that has read nothing yet.
func (l *Log) NewFollower() *Follower { return &Follower{log: l.Preview()} }

// Intakes returns the intakes of the plan's sources that the last epoch has too. That epoch may be of
// another version of the pipeline.
func (f *Follower) Intakes(ctx context.Context) (map[*dsl.Node]plan.Intake, error) {
	if err := f.catchUp(ctx); err != nil {
		return nil, err
	}
	running := map[*dsl.Node]plan.Intake{}
	for n, as := range intakesAfter(f.log.plan, &f.last) {
		if slices.Contains(f.last.Intakes, as) {
			running[n] = f.last.Intake(f.log.plan, as)
		}
	}
	return running, nil
}

// Load copies into an Epoch what a standby needs of the last committed epoch: a number that every shard has reached, the
// layout, the stable names, the history, and the changelog's extent without its ends. It fails if the last epoch used
// another changelog.
func (f *Follower) Load(ctx context.Context, into *Epoch, changelogID [16]byte) error {
	if err := f.catchUp(ctx); err != nil {
		return err
	}
	last := &f.last
	if last.Epoch > 0 && last.Format < Format {
		return ErrOldFormat // the worker of shard 0 is about to migrate it
	}
	names, err := NameNodes(into.plan.Graph, last.Names, last.Dropped)
	if err != nil {
		return err
	}
	into.Number.Store(last.Epoch)
	if f.layout.Distributed() {
		into.Number.Store(max(last.Epoch-1, f.layout.Epoch))
	}
	into.Names.StableNames, into.loaded = names, *last
	into.Sinks.HasLedgers = last.Ledgers
	into.Layout = f.layout
	into.Changelog.Starts, into.Changelog.Renewed = last.Changelog.Starts, last.Changelog.Renewed
	if err := f.loadHistory(ctx, into); err != nil {
		return err
	}
	maps.Copy(into.Topics.ids, last.TopicIDs)
	return into.Topics.checkID(into.plan.ChangelogTopic(), changelogID)
}

// loadHistory sets the history, and the last commit of each state partition. It takes that commit from the shard that
// owns the partition, since a shard's history lacks the commits of the other shards.
func (f *Follower) loadHistory(ctx context.Context, into *Epoch) error {
	if !f.layout.Distributed() {
		into.history, into.lastCommits = f.before, nil
		return nil
	}
	shards, err := f.log.readShards(ctx, f.layout, nil)
	if err != nil {
		return err
	}
	into.history, into.lastCommits = f.before, nil
	var last []Commit
	for _, r := range shards {
		into.history, last = into.history.joined(r.Terms), append(last, f.before.joined(r.Terms).last())
	}
	for _, shard := range f.layout.State {
		into.lastCommits = append(into.lastCommits, last[shard])
	}
	return nil
}

func (f *Follower) catchUp(ctx context.Context) error {
	topic := f.log.plan.SplitsTopic()
	if f.next == 0 { // asking for offsets would wait for the topic to appear
		if _, err := f.log.Partitions(ctx, topic); err != nil {
			return err
		}
	}
	err := f.log.ReadWithOffsets(ctx, topic, []int64{f.next}, func(_ int32, offset int64, key, value []byte) error {
		f.next = offset + 1
		switch {
		case string(key) == DeltaKey:
			f.delta = slices.Clone(value)
		case value == nil:
		case string(key) == EpochKey:
			f.text = append(f.text[:0], value...)
		case string(key) == LayoutKey:
			f.layout = new(layout.Layout)
			return json.Unmarshal(value, f.layout)
		}
		return nil
	})
	if err != nil || f.text == nil {
		return err
	}
	f.last = Record{}
	if err := json.Unmarshal(f.text, &f.last); err != nil {
		return err
	}
	if err := cmp.Or(CheckFormat(f.log.plan.Graph.Name, f.last.Format), f.last.ApplyDelta(f.delta)); err != nil {
		return err
	}
	f.before = f.last.Terms
	if !f.layout.Distributed() {
		return nil
	}
	first, err := f.log.readShard(ctx, f.layout, 0, nil) // shard 0 reads all intakes
	if first.Epoch > 0 {
		f.last.overlay(&first, true)
	}
	return err
}
