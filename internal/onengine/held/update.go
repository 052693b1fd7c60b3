package held

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/log/client"
)

var errGap = errors.New("compaction has removed records that were not read yet")

// loadedParts are the parts of records that an update reads. The time is among them so that a record without one fails.
var loadedParts = connectors.RecordParts{keyPart, timePart}

// An update applies the new records of all partitions. Each has a goroutine, since they share their fetches.
type update struct {
	sink     Sink
	source   connectors.Source
	makeRoom func(bytes int64) error

	mu   sync.Mutex
	rows *Rows
}

// update reads up to the end of a query's range. makeRoom gets the size of r as it grows.
func (r *Rows) update(ctx context.Context, sink Sink, makeRoom func(bytes int64) error) error {
	behind := false
	for i, p := range r.partitions {
		p.trim(sink.Starts[r.place(i)])
		behind = behind || p.next < sink.Ends[r.place(i)]
	}
	var err error
	if behind {
		watched := &gapWatch{Cluster: topic.Cluster(sink.Env)}
		u := &update{sink: sink, rows: r, makeRoom: makeRoom}
		err = u.run(ctx, client.FailUnreadable(watched))
		if r.loaded && watched.found.Load() {
			return errGap
		}
	}
	r.readAt = time.Now()
	r.loaded = r.loaded || err == nil
	return err
}

func (u *update) run(ctx context.Context, cluster client.Cluster) (err error) {
	within := topic.Range{From: map[int32]int64{}, Until: map[int32]int64{}}
	for i, p := range u.rows.partitions {
		within.From[int32(i)], within.Until[int32(i)] = p.next, u.sink.Ends[u.rows.place(i)]
	}
	env := u.sink.Env.WithService(cluster).WithService(within).WithService(loadedParts)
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
	u.rows.partitions[partition].next = min(int64(binary.BigEndian.Uint64(read.Next)), until)
	return u.makeRoom(u.rows.bytes())
}
