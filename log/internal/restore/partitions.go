package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/txn"
)

// parallelPartitions hides the latency of the store and of syncs, and bounds memory and open files.
const parallelPartitions = 8

// writePartitions fills the disk with all logs. The largest come first, so that none is left to run alone.
func (p *Plan) writePartitions(ctx context.Context, disk *storage.Disk) error {
	if err := disk.Replicas().Enable(); err != nil {
		return err
	}
	committing, err := p.committingProducers(ctx)
	if err != nil {
		return err
	}
	var all []*meta.Partition
	for t := range p.manifest.Image.Topics() {
		all = append(all, t.Partitions...)
	}
	slices.SortStableFunc(all, func(a, b *meta.Partition) int {
		return cmp.Compare(p.manifest.Chains[refOf(b)].Bytes, p.manifest.Chains[refOf(a)].Bytes)
	})
	return p.each(ctx, all, func(ctx context.Context, t *meta.Topic, part *meta.Partition) error {
		config := replica.LogConfig(t)
		config.Compact = false // that is left to the node
		log, err := disk.OpenLog(t.ID, part.Index, config)
		if err != nil {
			return err
		}
		err = p.fill(ctx, log, t, refOf(part))
		if err == nil && !t.Importing() { // whose next offsets are its source's
			err = endTransactions(log, part.LeaderEpoch, committing, p.manifest.Time())
		}
		return errors.Join(err, log.Close())
	})
}

// committingProducers returns the producers whose transactions a coordinator had decided to commit.
func (p *Plan) committingProducers(ctx context.Context) (map[int64]bool, error) {
	var mu sync.Mutex
	producers := map[int64]bool{}
	state := p.manifest.Image.TopicByName(topicname.TransactionState)
	return producers, p.each(ctx, state.Partitions, func(ctx context.Context, _ *meta.Topic, part *meta.Partition) error {
		committing := txn.Committing{}
		err := p.read(ctx, refOf(part), func(batches []byte) error {
			_, err := coord.Decode(batches, 0, committing.Replay)
			return err
		})
		mu.Lock()
		defer mu.Unlock()
		for _, id := range committing {
			producers[id] = true
		}
		return err
	})
}

// fill appends a partition's chain to its new log.
func (p *Plan) fill(ctx context.Context, log *storage.Log, t *meta.Topic, ref meta.PartitionRef) error {
	chain := p.manifest.Chains[ref]
	if t.Name == topicname.TransactionState {
		return log.Replica().Restart(chain.End, storage.Horizon{})
	}
	for _, s := range p.claim.Adopted {
		if s.Topic == ref.Topic && s.Index == ref.Index && s.End >= chain.End {
			return log.Replica().Restart(s.End, storage.Horizon{})
		}
	}
	if err := log.Replica().Restart(chain.Start, storage.Horizon{}); err != nil {
		return err
	}
	err := p.read(ctx, ref, func(batches []byte) error {
		_, err := log.Append(batches, storage.AppendOptions{Origin: storage.Replication})
		return err
	})
	if err == nil && log.LogEnd() != chain.End {
		return p.damaged(ctx, ref, fmt.Errorf("its records end at offset %d instead of %d", log.LogEnd(), chain.End))
	}
	return err
}

// read passes a chain's batches to use. An error of use is not the backup's fault.
func (p *Plan) read(ctx context.Context, ref meta.PartitionRef, use func(batches []byte) error) error {
	var useErr error
	err := p.backups.Read(ctx, p.manifest, ref, func(batches []byte) error {
		p.copied.Add(int64(len(batches)))
		useErr = use(batches)
		return useErr
	})
	if err != nil && useErr == nil {
		return p.damaged(ctx, ref, err)
	}
	return useErr
}

// endTransactions appends a marker for each open transaction.
func endTransactions(log *storage.Log, leaderEpoch int32, committing map[int64]bool, at time.Time) error {
	for _, producer := range log.Producers() {
		if producer.TxnFirstOffset < 0 {
			continue
		}
		marker := coord.EncodeMarker(at.UnixMilli(), coord.Marker{ProducerID: producer.ProducerID, ProducerEpoch: producer.Epoch,
			CoordinatorEpoch: max(producer.CoordinatorEpoch, 0), Commit: committing[producer.ProducerID]})
		if _, err := log.Append(marker, storage.AppendOptions{Origin: storage.Coordinator, LeaderEpoch: leaderEpoch}); err != nil {
			return err
		}
	}
	return nil
}

// each calls do for some partitions at a time, until one fails.
func (p *Plan) each(ctx context.Context, partitions []*meta.Partition, do func(context.Context, *meta.Topic, *meta.Partition) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var running sync.WaitGroup
	slots := make(chan struct{}, parallelPartitions)
	for _, part := range partitions {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			t := p.manifest.Image.Topic(part.Topic)
			if err := do(ctx, t, part); err != nil {
				fail(fmt.Errorf("restore %s/%d: %w", t.Name, part.Index, err))
			}
			<-slots
		})
	}
	running.Wait()
	return context.Cause(ctx)
}

func refOf(p *meta.Partition) meta.PartitionRef {
	return meta.PartitionRef{Topic: p.Topic, Index: p.Index}
}
