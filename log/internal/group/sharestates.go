package group

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/share"
)

// shareState is a share group's state in a partition of the named topic.
type shareState struct {
	topic string
	share.State
}

// updateShare is the input that replaces a state with what the pure function rule makes of it.
// The core replies with the new share.State or an error.
type updateShare struct {
	id   uint64
	key  share.Key
	rule func(share.State) (share.State, error)
}

var _ share.Store = (*Coordinator)(nil)

// Load implements share.Store for the groups of this node.
func (c *Coordinator) Load(ctx context.Context, k share.Key, leaderEpoch int32) (share.State, error) {
	return c.updateShare(ctx, k, func(stored share.State) (share.State, error) { return stored.Claim(leaderEpoch) })
}

// Save implements share.Store for the groups of this node.
func (c *Coordinator) Save(ctx context.Context, k share.Key, s share.State) error {
	_, err := c.updateShare(ctx, k, func(stored share.State) (share.State, error) { return s, stored.Accept(s) })
	return err
}

func (c *Coordinator) updateShare(ctx context.Context, k share.Key, rule func(share.State) (share.State, error)) (share.State, error) {
	term, err := c.host.Term(ctx, c.Partition(k.Group))
	if err != nil {
		return share.State{}, err
	}
	r, err := term.Call(ctx, func(id uint64) core.Input { return updateShare{id, k, rule} })
	if refusal, ok := r.(error); ok {
		err = cmp.Or(term.Confirm(ctx), refusal) // a deposed coordinator's refusal means nothing
	}
	s, _ := r.(share.State)
	return s, err
}

func (c *Core) updateShare(in updateShare) {
	g, tp := c.groups[in.key.Group].share(), topicPartition{in.key.Topic, in.key.Partition}
	if g == nil || !g.hasState(tp) {
		c.env.replyAfterAll(in.id, share.ErrNoState)
		return
	}
	stored := g.states[tp]
	next, err := in.rule(stored.State)
	if err != nil {
		c.env.replyAfterAll(in.id, err)
		return
	}
	g.setState(tp, shareState{stored.topic, next})
	g.flush()
	c.env.replyAfterAll(in.id, next)
}

func (g *shareGroup) hasState(tp topicPartition) bool { _, ok := g.states[tp]; return ok }

func (g *shareGroup) setState(tp topicPartition, s shareState) {
	g.states[tp] = s
	g.env.stage(shareKey{kind: shareStateKey, group: g.id, partition: tp}.encode(), s.encode())
}

// addStates creates the states that a topic's partitions lack. If the group knows the topic
// already, those partitions are new, and so are all their records.
func (g *shareGroup) addStates(t topicInfo) {
	next := share.Unset
	if g.hasState(topicPartition{t.id, 0}) {
		next = share.FromStart
	}
	for i := range t.partitions {
		if tp := (topicPartition{t.id, i}); !g.hasState(tp) {
			g.setState(tp, shareState{t.name, share.State{ID: g.env.rng.Uint64(), Next: next, NextEpoch: -1}})
		}
	}
}

// deleteStates deletes the states of the matching topics, and returns their number.
func (g *shareGroup) deleteStates(match func(topicRef) bool) int {
	matched := partitions{}
	for tp, s := range g.states {
		if match(topicRef{s.topic, tp.topic}) {
			matched[tp] = 0
		}
	}
	for _, tp := range matched.sorted() {
		delete(g.states, tp)
		g.env.stage(shareKey{kind: shareStateKey, group: g.id, partition: tp}.encode(), nil)
	}
	return len(matched)
}

// positions returns the states for a Summary.
func (g *shareGroup) positions() (list []Offset) {
	for _, tp := range slices.SortedFunc(maps.Keys(g.states), compareTopicPartitions) {
		s := g.states[tp]
		list = append(list, Offset{Topic: s.topic, Partition: tp.index, Offset: s.Start(), LeaderEpoch: s.LeaderEpoch, TopicID: tp.topic, Share: &s.State})
	}
	slices.SortStableFunc(list, func(a, b Offset) int { return cmp.Compare(a.Topic, b.Topic) })
	return list
}

// WithAddedPartitions completes a share group's sorted positions with the partitions that their topics
// have gained since the last heartbeat, as addStates will. It leaves other groups' offsets as they are.
func WithAddedPartitions(offsets []Offset, count func(topic [16]byte) int) []Offset {
	all := make([]Offset, 0, len(offsets))
	for i, o := range offsets {
		all = append(all, o)
		if o.Share == nil || i+1 < len(offsets) && offsets[i+1].TopicID == o.TopicID {
			continue
		}
		for p := o.Partition + 1; int(p) < count(o.TopicID); p++ {
			all = append(all, Offset{Topic: o.Topic, Partition: p, TopicID: o.TopicID, Share: &share.State{Next: share.FromStart}})
		}
	}
	return all
}
