package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// feed returns what it costs to process some events. They are one transaction, so the engine finds them
// all at once, however slowly they were written. mark is the command that reads the clock before.
// meanwhile, unless nil, runs while the engine works.
func (j *streamJob) feed(ctx context.Context, events iter.Seq[int], mark string, meanwhile func() error) (cost, error) {
	codec := kgo.NoCompression()
	if j.work.lz4 {
		codec = kgo.Lz4Compression()
	}
	client, err := j.broker.client(kgo.TransactionalID(j.id+"-input"), kgo.TransactionTimeout(10*time.Minute), kgo.ProducerBatchCompression(codec),
		kgo.ProducerBatchMaxBytes(512<<10), kgo.ProducerLinger(time.Second)) // full batches, however busy the machine is
	if err != nil {
		return cost{}, err
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		return cost{}, err
	}
	topics := map[string]string{}
	for _, name := range j.work.inputs() {
		topics[name] = j.id + "-" + name
	}
	if err := produce(ctx, client, j.work.event, events, topics, partitions); err != nil {
		return cost{}, err
	}
	ends, err := j.broker.admin.ListEndOffsets(ctx, slices.Collect(maps.Values(topics))...)
	if err := cmp.Or(err, ends.Error()); err != nil {
		return cost{}, err
	}
	select {
	case <-time.After(time.Until(j.notBefore)):
	case <-ctx.Done():
	}
	j.fedAt = time.Now()
	before, err := j.clocks(ctx, mark)
	if err != nil {
		return cost{}, err
	}
	if mark == "measure" {
		j.measuredFrom = before.engine
	}
	if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return cost{}, err
	}
	if meanwhile != nil {
		if err := meanwhile(); err != nil {
			return cost{}, err
		}
	}
	after, err := j.await(ctx, client, ends)
	return cost{after.engine - before.engine, after.broker - before.broker, after.wall - before.wall}, err
}

// clocks returns the times so far. mark is the command that asks the engine.
func (j *streamJob) clocks(ctx context.Context, mark string) (now cost, err error) {
	if now.engine, err = j.engine.ask(ctx, mark); err == nil {
		now.broker, err = j.broker.ask(ctx, "time")
	}
	now.wall = time.Since(j.fedAt)
	return now, err
}

// produce writes the events that belong to one of the topics, which maps their names to the log's.
func produce(ctx context.Context, client *kgo.Client, event generator, numbers iter.Seq[int], topics map[string]string, partitions int) error {
	promise := kgo.AbortingFirstErrPromise(client)
	var free []byte
	for i := range numbers {
		if cap(free) < 2<<10 {
			free = make([]byte, 0, 1<<20)
		}
		if text, topic, key := event(free, i); topics[topic] != "" && ctx.Err() == nil {
			client.Produce(ctx, &kgo.Record{Topic: topics[topic], Partition: int32(key % partitions), Value: text}, promise.Promise())
			free = text[len(text):]
		}
	}
	if err := client.Flush(ctx); err != nil {
		return err // the promise would wait for a broker that the same signal may have ended
	}
	return promise.Err()
}

// await waits until the engine has committed its input up to ends, and its results. It returns the
// times at its last progress, so the wait for more does not count.
func (j *streamJob) await(ctx context.Context, producer *kgo.Client, ends kadm.ListedOffsets) (at cost, err error) {
	every, quiet := pollEvery, pollEvery
	if j.work.part == processorsPart {
		every /= 5 // the wall clock is read no more exactly than this
	}
	if strings.Contains(j.work.file(".yaml"), "window") || j.work.instances > 1 { // results can follow the commit of their input
		quiet = time.Duration(max(j.work.instances, 1))*j.commit + time.Second // an epoch more between workers
	}
	if j.work.alone {
		quiet = 2*j.commit + time.Second
	}
	var last progress
	var polled time.Duration
	for changed := time.Now(); !last.done || time.Since(changed) < quiet; time.Sleep(every) {
		if j.engine.side == flink && !last.done {
			if err := nudge(ctx, producer, ends); err != nil {
				return cost{}, err
			}
		}
		p, failed := j.progress(ctx, ends) // fails while the engine creates topics
		now, err := j.clocks(ctx, "time")
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return cost{}, fmt.Errorf("%d records before the end: %w", last.unread, errors.Join(err, failed))
		}
		busy := j.work.alone && now.engine-polled > pollEvery/5 // with files, which the log does not show
		polled = now.engine
		if failed == nil && (p != last || busy) {
			last = p
			at = now
			changed = time.Now()
		}
	}
	return at, nil
}

// nudge aborts a record in each partition. Flink commits its offsets only between two polls, and a poll
// that finds nothing lasts ten seconds. The checkpoints of that time would count against Flink.
func nudge(ctx context.Context, producer *kgo.Client, partitions kadm.ListedOffsets) error {
	var records []*kgo.Record
	partitions.Each(func(p kadm.ListedOffset) {
		records = append(records, &kgo.Record{Topic: p.Topic, Partition: p.Partition})
	})
	return errors.Join(producer.BeginTransaction(), producer.ProduceSync(ctx, records...).FirstErr(), producer.EndTransaction(ctx, kgo.TryAbort))
}

type progress struct {
	unread, written int64 // committed records
	done            bool
}

func (j *streamJob) progress(ctx context.Context, input kadm.ListedOffsets) (p progress, err error) {
	read, err1 := j.broker.admin.FetchOffsets(ctx, j.id)
	committed, err2 := j.broker.admin.ListCommittedOffsets(ctx, j.id+"-results")
	ends, err3 := j.broker.admin.ListEndOffsets(ctx)
	if err := errors.Join(err1, err2, err3, committed.Error(), ends.Error()); err != nil {
		return p, err
	}
	uncommitted := int64(0)
	ends.Each(func(end kadm.ListedOffset) {
		position, _ := read.Lookup(end.Topic, end.Partition)
		if last, ok := input.Lookup(end.Topic, end.Partition); ok {
			p.unread += max(0, last.Offset-position.At)
		} else if stable, ok := committed.Lookup(end.Topic, end.Partition); ok {
			p.written += stable.Offset
			uncommitted += end.Offset - stable.Offset
		} else if strings.HasPrefix(end.Topic, j.id+"-") && strings.HasSuffix(end.Topic, "-repartition") {
			p.unread += max(0, end.Offset-1-position.At) // of Kafka Streams; it ends with a transaction's marker
		}
	})
	p.done = p.unread == 0 && uncommitted == 0 && p.written >= j.results
	return p, nil
}
