package held

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/connectorenv"
	"github.com/millrace/millrace/internal/kafka/client"
)

var errGap = errors.New("compaction has removed records that were not read yet")

// loadedParts are the parts of records that an update reads. The time is among them so that a record without one fails.
var loadedParts = connectorenv.RecordParts{keyPart, timePart}

// An update applies the new records of all partitions. Each has a goroutine, since they share their fetches.
// A source has one end for each partition, so each run of offsets between skipped blocks takes another.
type update struct {
	sink     Sink
	watched  *gapWatch
	source   connectors.Source
	makeRoom func() error

	mu   sync.Mutex
	rows *Rows
}

// update reads up to the end of a query's range. It calls makeRoom as r grows.
func (r *Rows) update(ctx context.Context, sink Sink, makeRoom func() error) (err error) {
	for i, p := range r.partitions {
		p.trim(sink.Starts[r.place(i)])
	}
	watched := &gapWatch{Cluster: topic.Cluster(sink.Env), epochs: make([]atomic.Int32, len(r.partitions))}
	u := &update{sink: sink, watched: watched, rows: r, makeRoom: makeRoom}
	for err == nil {
		within, behind := u.skip()
		if !behind {
			break
		}
		err = u.run(ctx, within)
		if r.loaded && watched.found.Load() {
			return errGap
		}
	}
	r.readAt = time.Now()
	r.loaded = r.loaded || err == nil
	return err
}

// skip passes the offsets that cannot change the rows. It returns those to read next, if there are any.
func (u *update) skip() (within topic.Range, behind bool) {
	within = topic.Range{From: map[int32]int64{}, Until: map[int32]int64{}}
	for i, p := range u.rows.partitions {
		from, until := u.rows.nextRead(i, u.sink.Ends[u.rows.place(i)])
		p.next = from
		within.From[int32(i)], within.Until[int32(i)] = from, until
		behind = behind || from < until
	}
	return within, behind
}

func (u *update) run(ctx context.Context, within topic.Range) (err error) {
	env := u.sink.Env.WithService(client.FailUnreadable(u.watched)).WithService(within).WithService(loadedParts)
	if u.source, err = u.rows.plan.New(env, nil); err != nil {
		return err
	}
	defer u.source.Close()
	splits, err := u.source.Splits(ctx)
	if err != nil {
		return err
	}
	if len(splits) < len(u.rows.partitions) || splits[0].Incarnation != u.rows.topic.ID {
		return client.ErrTopicRecreated
	}
	reading, ctx := errgroup.WithContext(ctx)
	for _, split := range splits {
		if until := within.Until[split.Partition]; within.From[split.Partition] < until {
			reading.Go(func() error { return u.read(ctx, split, until) })
		}
	}
	return reading.Wait()
}

func (u *update) read(ctx context.Context, split connectors.Split, until int64) error {
	reader, err := u.source.Open(ctx, split, nil)
	if err != nil {
		return err
	}
	defer reader.Close()
	for ctx.Err() == nil {
		read, err := reader.Read(ctx)
		if connector.SplitEnded(err) {
			return nil
		}
		if err == nil {
			err = u.apply(int(split.Partition), read, until)
		}
		if err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

func (u *update) apply(partition int, read *connectors.Read, until int64) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := u.rows.apply(partition, read); err != nil {
		return err
	}
	r, p := u.rows, u.rows.partitions[partition]
	next := min(int64(binary.BigEndian.Uint64(read.Next)), until)
	if len(r.added) > 0 {
		r.paid += next - p.next
	}
	// A batch of a later leader than the query has seen may follow a truncation.
	if epoch := u.watched.epochs[partition].Load(); r.index != nil && epoch <= r.topic.Partitions[partition].LeaderEpoch {
		x := &r.index.partitions[partition]
		x.epoch = max(x.epoch, epoch)
		empty := block{From: p.next, Until: next, Times: noTimes, Keys: noTimes, Gaps: u.watched.found.Load()}
		r.index.learn(partition, read, timesIn(read.Batch.Cols[r.timeColumn]), empty)
		if time.Since(r.index.savedAt) > saveEvery {
			r.index.save(u.sink.Starts)
		}
	}
	p.next = next
	return u.makeRoom()
}
