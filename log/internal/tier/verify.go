package tier

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
)

// Verify reads every object of the tiered topics in im, and adds to r those that are missing, damaged,
// unreadable or off their chain. It changes nothing, and fails if the store does not answer or is the wrong one.
func Verify(ctx context.Context, store Store, im *meta.Image, r *storage.VerifyReport) error {
	if im.Tier() == nil {
		return errors.New("this cluster has never had a tier: leave out --tier")
	}
	metered := &meteredStore{store: store, retries: nodeRetries}
	defer func() { r.Bytes += metered.downloaded.Load() }()
	if err := metered.findMarker(ctx, im); err != nil {
		return err
	}
	for t := range im.Topics() {
		for _, p := range t.Partitions {
			if s := t.Tier(p.Index); s != nil {
				if err := newFolder(metered, im.ClusterID(), s).verify(ctx, im, t.Name, s, r); err != nil {
					return fmt.Errorf("%s/%d: %w", t.Name, p.Index, err)
				}
			}
		}
	}
	return nil
}

func (f folder) verify(ctx context.Context, im *meta.Image, topic string, s *meta.TierState, r *storage.VerifyReport) error {
	claimed := im.Tier().Claimed > 0
	add := func(kind, key, what, remedy string) {
		r.Add(storage.Finding{Kind: kind, Partition: storage.TopicPartition{TopicID: s.Topic, Partition: s.Index}.String(), File: f.store.name(key), What: what, Do: remedy})
	}
	objects, err := f.list(ctx)
	if err != nil {
		return err
	}
	chain := NewChain(s, objects)
	for _, l := range chain.Links {
		err := f.verifyObject(ctx, l)
		if err == nil {
			continue
		}
		what, remedy := f.describeLoss(topic, s.Index, l, err)
		if !isLoss(err) {
			if err := f.store.findMarker(ctx, im); err != nil { // the whole store has failed
				return err
			}
			remedy = "make it readable, and verify again"
		}
		add(storage.Damaged, f.prefix, what, remedy)
	}
	// This metadata is old if other nodes have run since, and then later objects prove nothing.
	later := map[uint64]bool{s.Last: true}
	for _, o := range objects {
		switch links := chain.From(o.To - 1); {
		case o.From >= s.End && later[o.Previous]:
			later[o.ID] = true
			if o.From == s.End {
				add(storage.Unfinished, f.key(o), "this node's metadata ends before this object, so it and its successors were not checked",
					`nothing, unless this directory is a restored copy: then start it, and "millrace cluster claim-tier --adopt" keeps those records`)
			}
		case len(links) > 0 && links[0].ID == o.ID:
		case len(links) > 0 && links[0].Missing && o.To > s.Start:
			add(storage.Unknown, f.key(o), "it may precede the missing object", "keep it until that is restored")
		case chain.overlaps && !claimed:
			add(storage.Unknown, f.key(o), "it is an orphan, or belongs to a second history of its partition", "move it away once no other cluster uses this tier")
		case o.To > s.Start:
			add(storage.Unfinished, f.key(o), "it is an orphan: this cluster never committed its upload", "nothing: it is deleted when its offsets expire")
		}
	}
	return nil
}

func (f folder) verifyObject(ctx context.Context, l Link) error {
	if l.Missing {
		return fs.ErrNotExist
	}
	x, err := f.readIndex(ctx, l.Object)
	if err != nil {
		return err
	}
	for i := 0; i < len(x.blocks); i = x.span(i, loadBytes) {
		batches, err := f.readBlocks(ctx, l.Object, x, i, x.span(i, loadBytes))
		if err != nil {
			return err
		}
		buffers.Put(batches, false)
	}
	_, err = f.readProducers(ctx, l.Object, x)
	return err
}

func (f folder) describeLoss(topic string, partition int32, l Link, cause error) (what, remedy string) {
	key, state := f.key(l.Object), fmt.Sprintf("cannot be read (%v)", cause)
	if l.Missing {
		key = fmt.Sprintf("%s*-%020d-*-%016x-*", f.prefix, l.To, l.ID)
	}
	if errors.Is(cause, fs.ErrNotExist) {
		state = "is missing"
	}
	return fmt.Sprintf("offsets %d to %d of %s/%d need the object %s, which %s", l.From, l.To-1, topic, partition, f.store.name(key), state),
		fmt.Sprintf(`restore it, or give up all records up to there with "millrace topic trim %s:%d --before %d"`, topic, partition, l.To)
}
