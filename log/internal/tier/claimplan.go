package tier

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
)

// ClaimPlan is how a tier differs from a cluster's metadata.
type ClaimPlan struct {
	// Marker is where and when the last marker was written, and Wait how long a claim takes. Both are
	// zero if the store does not show that.
	Marker string
	Wait   time.Duration
	// Findings has a sentence for each run of objects that are missing, or beyond a partition's end.
	Findings []ClaimFinding
	// Adopted is for meta.ClaimTier.
	Adopted []*meta.TierState

	shortened []*meta.TierState
}

// ClaimFinding is about a partition of Topic, which is empty if the cluster no longer tiers it.
type ClaimFinding struct {
	Topic, Text string
	// Missing means that records cannot be read, with or without the claim.
	Missing bool
}

// LastBatch returns LastHeader of a partition's log.
type LastBatch func(ctx context.Context, p meta.PartitionRef, below int64) ([]byte, error)

// LogStart returns the first offset on the disk of a partition's leader.
type LogStart func(context.Context, meta.PartitionRef) (int64, error)

// LastHeader returns the header of a log's last batch below an offset, or nil if it has none.
func LastHeader(log *storage.Log, below int64) ([]byte, error) {
	end := log.LogEnd()
	if min(below, end) <= log.LogStart() {
		return nil, nil
	}
	return log.AppendHeaders(nil, min(below, end)-1, 1, end)
}

// PlanClaim compares the store with im, and only reads. Unless adopt is nil, it extends the chains over
// the objects that continue them, and fails if a log has other records at their offsets.
func PlanClaim(ctx context.Context, store Store, im *meta.Image, adopt LastBatch) (*ClaimPlan, error) {
	return planClaim(ctx, &meteredStore{store: store, retries: nodeRetries}, im, adopt, nil)
}

// planClaim shortens no chain if start is nil.
func planClaim(ctx context.Context, metered *meteredStore, im *meta.Image, adopt LastBatch, start LogStart) (*ClaimPlan, error) {
	_, text, err := metered.lastMarker(ctx, im.ClusterID())
	if err != nil {
		return nil, err
	}
	plan := &ClaimPlan{Wait: quietPeriods * text.period()}
	if !text.Time.IsZero() {
		plan.Marker = text.String()
	}
	for t := range im.Topics() {
		for _, p := range t.Partitions {
			if s := t.Tier(p.Index); s != nil {
				if err := plan.add(ctx, newFolder(metered, im.ClusterID(), s), t.Name, s, adopt, start); err != nil {
					return nil, fmt.Errorf("%s/%d: %w", t.Name, p.Index, err)
				}
			}
		}
	}
	for p := range im.TierPurges() {
		prefix := metered.name(topicPrefix(im.ClusterID(), p.Topic, p.Generation))
		plan.Findings = append(plan.Findings, ClaimFinding{Text: "all objects below " + prefix + " will be deleted: this cluster has deleted or no longer tiers their topic"})
	}
	return plan, nil
}

func (plan *ClaimPlan) add(ctx context.Context, f folder, topic string, s *meta.TierState, adopt LastBatch, start LogStart) error {
	find := func(from, to int64, what string) {
		plan.Findings = append(plan.Findings, ClaimFinding{Topic: topic, Text: fmt.Sprintf("%s/%d: offsets %d to %d %s", topic, s.Index, max(from, 0), to-1, what)})
	}
	objects, err := f.list(ctx)
	if err != nil {
		return err
	}
	chain := NewChain(s, objects)
	longer := chain.continued(objects)
	end := longer.State.End
	if end > s.End && adopt == nil {
		find(s.End, end, "are in objects beyond the partition's end, which become orphans without --adopt")
	} else if end > s.End {
		next, err := f.adopt(ctx, topic, s, longer, adopt)
		if err != nil {
			return err
		}
		chain, plan.Adopted = longer, append(plan.Adopted, next)
		find(s.End, end, "are adopted from objects beyond the partition's end")
	}
	if n := len(objects); n > 0 && objects[n-1].To > end {
		find(end, objects[n-1].To, "are in objects of another history, which cannot be adopted and become orphans")
	}
	if n := len(chain.Links); n > 0 && chain.Links[n-1].Missing && start != nil {
		local, err := start(ctx, meta.PartitionRef{Topic: s.Topic, Index: s.Index})
		if err != nil {
			return err
		}
		if local < s.End {
			next := shorten(s, chain.Links[n-1], local)
			chain, plan.shortened = NewChain(next, objects), append(plan.shortened, next)
			find(next.End, s.End, "are missing from the tier, and are uploaded again from the disks")
		}
	}
	for _, l := range chain.Links {
		if l.Missing {
			find(l.From, l.To, "are missing from the tier: unless you restore their objects before the claim, readers stop there until you trim the topic")
			plan.Findings[len(plan.Findings)-1].Missing = true
		}
	}
	return nil
}

// shorten ends a chain before its missing last link, or within it if the disks have only the records from local on.
func shorten(s *meta.TierState, missing Link, local int64) *meta.TierState {
	next := *s
	next.End, next.LastEpoch = max(missing.From, local), -1
	if next.End == missing.From {
		next.Last = missing.Previous
	}
	return &next
}

// continued returns the longest chain that continues c, or c. listed is as NewChain has sorted it. The
// new part may lack objects, which their owner's retention has deleted.
func (c *Chain) continued(listed []Object) *Chain {
	s := c.State
	followed := map[uint64]bool{}
	for _, last := range slices.Backward(listed) {
		followed[last.Previous] = true
		if last.To <= s.End || followed[last.ID] {
			continue
		}
		next := *s
		next.End, next.Last = last.To, last.ID
		if s.Start < 0 {
			next.Start = listed[0].From
		}
		longer := NewChain(&next, listed)
		joint := longer.From(s.End - 1)[0]
		if s.Start == s.End || joint.ID == s.Last || joint.Missing && c.Links[len(c.Links)-1].Missing {
			return longer
		}
	}
	return c
}

// adopt returns the state of the longer chain that continues s. A leader epoch and an offset name one
// record, so a log whose last batch is the tier's agrees with it before that too.
func (f folder) adopt(ctx context.Context, topic string, s *meta.TierState, longer *Chain, lastBatch LastBatch) (*meta.TierState, error) {
	next := *longer.State
	local, err := lastBatch(ctx, meta.PartitionRef{Topic: s.Topic, Index: s.Index}, next.End)
	if err != nil {
		return nil, err
	}
	if h, err := record.ParseHeader(local); err == nil && h.LastOffset() >= max(s.End, next.Start) {
		tiered, err := f.headerAt(ctx, longer, h.LastOffset())
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(tiered, local[:record.HeaderSize]) {
			return nil, fmt.Errorf(`the log's batch at offset %d is not in the tier, whose objects therefore do not continue it: leave out --adopt, `+
				`or give up all records up to there with "millrace topic trim %s:%d --before %d"`, h.BaseOffset, topic, s.Index, h.LastOffset()+1)
		}
	}
	last, err := f.headerAt(ctx, longer, next.End-1)
	if err != nil {
		return nil, err
	}
	next.LastEpoch = -1
	if h, err := record.ParseHeader(last); err == nil {
		next.LastEpoch = h.LeaderEpoch
	}
	for _, l := range longer.From(s.End) {
		next.MaxMs = max(next.MaxMs, l.MaxMs)
		next.UploadedBytes += l.Size
	}
	return &next, nil
}

// headerAt returns the header of the batch that has an offset, or nil if the chain lacks it.
func (f folder) headerAt(ctx context.Context, c *Chain, offset int64) ([]byte, error) {
	links := c.From(offset)
	if len(links) == 0 || links[0].Missing {
		return nil, nil
	}
	o := links[0].Object
	x, err := f.readIndex(ctx, o)
	var batches []byte
	if err == nil && x.find(offset) < len(x.blocks) {
		batches, err = f.readBlocks(ctx, o, x, x.find(offset), x.find(offset)+1)
		defer buffers.Put(batches, false)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", f.store.name(f.key(o)), err)
	}
	for len(batches) > 0 {
		h, _ := record.ParseHeader(batches) // the read has checked it
		if h.LastOffset() >= offset {
			return bytes.Clone(batches[:record.HeaderSize]), nil
		}
		batches = batches[h.Size():]
	}
	return nil, nil
}
