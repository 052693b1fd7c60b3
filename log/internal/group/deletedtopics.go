package group

import (
	"context"
	"errors"
	"maps"

	"github.com/millrace/millrace/log/internal/core"
)

// topicRef is the topic for which an offset was committed. id is zero if the offset's
// record has none.
type topicRef struct {
	name string
	id   [16]byte
}

// listTopics is the input that asks which topics have offsets. The core replies with a
// map[topicRef]bool.
type listTopics struct{ id uint64 }

// topicsDeleted is the input that drops the offsets of topics. The core replies nil.
type topicsDeleted struct {
	id      uint64
	deleted func(topicRef) bool
}

// DropDeletedTopics drops the offsets of topics that no longer exist from all groups on
// this node. It joins the errors of partitions that are loading or were just lost. Offsets
// left behind carry the old topic ID, so they never apply to a recreated topic.
func (c *Coordinator) DropDeletedTopics(ctx context.Context) error {
	var errs []error
	for _, p := range c.host.Partitions() {
		errs = append(errs, c.dropDeletedTopics(ctx, p))
	}
	return errors.Join(errs...)
}

// dropDeletedTopics lists the topics before it reads the metadata, so that a topic created
// meanwhile is not taken for a deleted one.
func (c *Coordinator) dropDeletedTopics(ctx context.Context, partition int32) error {
	term, err := c.host.Term(ctx, partition)
	if err != nil {
		return err
	}
	listed, err := term.Call(ctx, func(id uint64) core.Input { return listTopics{id} })
	if err != nil {
		return err
	}
	deleted := listed.(map[topicRef]bool)
	exists := func(t topicRef, _ bool) bool {
		id, _, ok := c.opts.Topics().Topic(t.name)
		return ok && (id == t.id || t.id == [16]byte{})
	}
	maps.DeleteFunc(deleted, exists)
	if len(deleted) == 0 {
		return nil
	}
	// The previous coordinator may have known topics that this node has yet to hear of.
	if err := term.Refresh(ctx); err != nil {
		return err
	}
	maps.DeleteFunc(deleted, exists)
	_, err = term.Call(ctx, func(id uint64) core.Input {
		return topicsDeleted{id, func(t topicRef) bool { return deleted[t] }}
	})
	return err
}

func (c *Core) topicsDeleted(in topicsDeleted) {
	var changed []*group
	for _, id := range sortedKeys(c.groups) {
		if g := c.groups[id].share(); g != nil && g.deleteStates(in.deleted) > 0 {
			changed = append(changed, g.group)
		}
		if c.offsets.deleteFunc(id, func(k offsetKey) bool { return c.offsets.orphaned(k, in.deleted) }) > 0 {
			changed = append(changed, c.groups[id])
		}
	}
	c.env.flush(changed...)
	for _, g := range changed {
		c.removeIfUnused(g)
	}
	c.env.replyAfterAll(in.id, nil)
}

// topicRefs returns the topics of all offsets and share states.
func (c *Core) topicRefs() map[topicRef]bool {
	refs := c.offsets.topicRefs()
	for _, g := range c.groups {
		if sg := g.share(); sg != nil {
			for tp, s := range sg.states {
				refs[topicRef{s.topic, tp.topic}] = true
			}
		}
	}
	return refs
}

// topicRefs returns the topics of all visible and pending offsets.
func (s *offsetStore) topicRefs() map[topicRef]bool {
	refs := map[topicRef]bool{}
	for _, byTopic := range s.visible {
		for topic, byPartition := range byTopic {
			for _, o := range byPartition {
				refs[topicRef{topic, o.topicID}] = true
			}
		}
	}
	for _, p := range s.producers {
		for k, o := range p.offsets {
			refs[topicRef{k.topic, o.topicID}] = true
		}
	}
	return refs
}

// orphaned reports whether every offset under k, visible or pending, belongs to a deleted
// topic. One tombstone removes them all.
func (s *offsetStore) orphaned(k offsetKey, deleted func(topicRef) bool) bool {
	if o, ok := s.get(k); ok && !deleted(topicRef{k.topic, o.topicID}) {
		return false
	}
	if s.pending[k] == 0 {
		return true
	}
	for _, p := range s.producers {
		if o, ok := p.offsets[k]; ok && !deleted(topicRef{k.topic, o.topicID}) {
			return false
		}
	}
	return true
}
