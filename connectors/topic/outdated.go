package topic

import (
	"context"
	"encoding/hex"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/kafka/restoredtopic"
)

// skipping holds the outdated records that a source leaves out, by topic.
type skipping struct {
	given   atomic.Pointer[map[string][]connector.Outdated]
	located atomic.Pointer[map[string][]connector.Outdated] // in the topics as they are now
}

// Skip implements connector.SkippingSource.
func (s *source) Skip(records map[string][]connector.Outdated) { s.skipping.given.Store(&records) }

// locate finds the outdated records in some topics.
func (s *skipping) locate(ctx context.Context, c *client.Client, topics []*client.Topic) (err error) {
	given := s.given.Load()
	if given == nil {
		return nil
	}
	located := map[string][]connector.Outdated{}
	for _, t := range topics {
		if records := (*given)[t.Name]; records != nil {
			if located[t.Name], err = locateIn(ctx, c, t, records); err != nil {
				return err
			}
		}
	}
	s.located.Store(&located)
	return nil
}

// locateIn finds outdated records in a topic. A recreated topic has none of them, and a restored topic has those of its backup.
func locateIn(ctx context.Context, c *client.Client, t *client.Topic, given []connector.Outdated) (located []connector.Outdated, _ error) {
	id := hex.EncodeToString(t.ID[:])
	for _, o := range given {
		if !restoredtopic.Related(o.TopicID, id) {
			continue
		}
		if o.TopicID != id {
			ends, err := restoredtopic.Ends(ctx, c, t)
			if err != nil {
				return nil, err
			}
			o.Until = slices.Clone(o.Until)
			for partition, until := range o.Until {
				o.Until[partition] = min(until, ends[int32(partition)])
			}
		}
		located = append(located, o)
	}
	return located, nil
}

func (s *skipping) records(topic string) []connector.Outdated {
	if located := s.located.Load(); located != nil {
		return (*located)[topic]
	}
	return nil
}

// dropOutdated removes the outdated batches from a fetch. So neither their rows nor their headers move a watermark.
func (r *reader) dropOutdated(f *client.Fetched) {
	if len(r.outdated) == 0 {
		return
	}
	f.Batches = slices.DeleteFunc(f.Batches, func(batch []byte) bool {
		h, err := record.ParseHeader(batch)
		if err != nil { // the iterator reports it
			return false
		}
		return slices.ContainsFunc(r.outdated, func(o connector.Outdated) bool {
			return o.Has(f.Partition.Partition, h.BaseOffset, h.LastOffset(), h.ProducerID)
		})
	})
}
