package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/share"
)

// Summary describes a group in a Snapshot. The caller owns it.
type Summary struct {
	ID string
	// Type is "classic", "consumer" or "share", as in ListGroups.
	Type string
	// State is the name that Kafka's tools show: Empty, Stable, ...
	State string
	// ProtocolType is "consumer" for consumers, and "" for a group that has only offsets.
	ProtocolType string
	// Members is the member count.
	Members int
	// Offsets are the committed offsets, ordered by topic and partition.
	Offsets []Offset
}

// Offset is a committed offset, excluding those pending in open transactions. For a share
// group it is share.State.Start.
type Offset struct {
	Topic     string
	Partition int32
	Offset    int64
	// LeaderEpoch is -1 if the client sent none.
	LeaderEpoch int32
	Metadata    string
	// TopicID and Share are set only for a share group. The runs are read-only.
	TopicID [16]byte
	Share   *share.State
}

// Lag returns what the group has yet to read of a log with that start and end.
func (o Offset) Lag(start, end int64) int64 {
	if o.Share != nil {
		return o.Share.Lag(start, end)
	}
	return max(end-o.Offset, 0) // offsets may be committed beyond the end
}

// snapshotGroups is how many groups a core copies in one step, so that a scrape of
// many groups does not keep their members waiting.
const snapshotGroups = 64

// Snapshot returns the committed state of all groups on this node, sorted by ID, for
// metrics and listings. Cores copy a few groups at a time, so each group is consistent but
// two groups may be from different moments. Partitions that are loading or were just lost
// are omitted and their errors joined; the rest of the result is valid.
func (c *Coordinator) Snapshot(ctx context.Context) ([]Summary, error) {
	var (
		mu   sync.Mutex
		all  []Summary
		errs []error
		wg   sync.WaitGroup
	)
	for _, p := range c.host.Partitions() {
		wg.Go(func() {
			part, err := c.snapshotPartition(ctx, p)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, part...)
			if err != nil {
				errs = append(errs, fmt.Errorf("groups of %s/%d: %w", topicname.ConsumerOffsets, p, err))
			}
		})
	}
	wg.Wait()
	slices.SortFunc(all, func(a, b Summary) int { return cmp.Compare(a.ID, b.ID) })
	return all, errors.Join(errs...)
}

func (c *Coordinator) snapshotPartition(ctx context.Context, partition int32) ([]Summary, error) {
	r, err := c.host.Call(ctx, partition, func(id uint64) core.Input { return listIDs{id} })
	if err != nil {
		return nil, err
	}
	var all []Summary
	for ids := range slices.Chunk(r.([]string), snapshotGroups) {
		r, err := c.host.Call(ctx, partition, func(id uint64) core.Input { return summarize{id, ids} })
		if err != nil {
			return nil, err
		}
		all = append(all, r.([]Summary)...)
	}
	return all, nil
}

// listIDs is the input that asks for the IDs of all groups; the reply is []string.
type listIDs struct{ id uint64 }

// summarize is the input that asks for a []Summary of those groups that still exist.
type summarize struct {
	id     uint64
	groups []string
}

func (c *Core) summarize(in summarize) {
	all := make([]Summary, 0, len(in.groups))
	var after core.Token
	for _, id := range in.groups {
		if g := c.groups[id]; g != nil {
			all = append(all, g.snapshot())
			after = max(after, g.token)
		}
	}
	c.env.out.AddAfter(after, core.Reply{ID: in.id, Response: all})
}

func (g *group) snapshot() Summary {
	s := g.membership.summary()
	s.ID = g.id
	if sg := g.share(); sg != nil {
		s.Offsets = sg.positions()
	}
	for _, topic := range g.offsets.topics(g.id) {
		for _, p := range g.offsets.partitions(g.id, topic) {
			o, _ := g.offsets.get(offsetKey{g.id, topic, p})
			s.Offsets = append(s.Offsets, Offset{Topic: topic, Partition: p, Offset: o.offset,
				LeaderEpoch: o.leaderEpoch, Metadata: o.metadata})
		}
	}
	return s
}
