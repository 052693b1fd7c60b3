package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A backlog is events in an open transaction. So the engine finds them all at once, however slowly they were written.
type backlog struct {
	producer *kgo.Client
	ends     kadm.ListedOffsets
}

// feed returns what it costs to work off a backlog of events. meanwhile, unless nil, runs while the engine works.
func (j *streamJob) feed(ctx context.Context, events iter.Seq[int], meanwhile func() error) (cost, error) {
	b, err := j.write(ctx, events)
	if err != nil {
		return cost{}, err
	}
	defer b.producer.Close()
	before, err := j.release(ctx, b, "time")
	if err == nil && meanwhile != nil {
		err = meanwhile()
	}
	if err != nil {
		return cost{}, err
	}
	after, err := j.await(ctx, b)
	return after.minus(before), err
}

// write writes a backlog. The caller closes its producer.
func (j *streamJob) write(ctx context.Context, events iter.Seq[int]) (*backlog, error) {
	codec := kgo.NoCompression()
	if j.work.lz4 {
		codec = kgo.Lz4Compression()
	}
	client, err := j.broker.client(kgo.TransactionalID(j.id+"-input"), kgo.TransactionTimeout(10*time.Minute), kgo.ProducerBatchCompression(codec),
		kgo.ProducerBatchMaxBytes(512<<10), kgo.ProducerLinger(time.Second)) // full batches, however busy the machine is
	if err != nil {
		return nil, err
	}
	topics := map[string]string{}
	for _, name := range j.work.inputs() {
		topics[name] = j.id + "-" + name
	}
	b := &backlog{producer: client}
	err = client.BeginTransaction()
	if err == nil {
		err = produce(ctx, client, j.work.event, events, topics, j.work.inputPartitions())
	}
	if err == nil {
		b.ends, err = j.inputEnds(ctx)
	}
	if err != nil {
		client.Close()
		return nil, err
	}
	return b, nil
}

func (j *streamJob) inputEnds(ctx context.Context) (kadm.ListedOffsets, error) {
	var topics []string
	for _, name := range j.work.inputs() {
		topics = append(topics, j.id+"-"+name)
	}
	ends, err := j.broker.admin.ListEndOffsets(ctx, topics...)
	return ends, cmp.Or(err, ends.Error())
}

// release commits a backlog, and returns the times just before.
func (j *streamJob) release(ctx context.Context, b *backlog, mark string) (cost, error) {
	j.fedAt = time.Now()
	before, err := j.clocks(ctx, mark)
	if err != nil {
		return cost{}, err
	}
	return before, b.producer.EndTransaction(ctx, kgo.TryCommit)
}

// clocks returns the times so far. mark is the command that asks for them.
func (j *streamJob) clocks(ctx context.Context, mark string) (now cost, err error) {
	var brokerErr error
	var asked sync.WaitGroup // at once, since it takes a while to end a profile
	asked.Go(func() {
		if j.engine == nil || j.engine.side == millrace {
			now.broker, brokerErr = j.broker.ask(ctx, mark, "."+j.work.name)
		} else { // another side's job must not replace the broker's profile
			now.broker, brokerErr = j.broker.ask(ctx, "time")
		}
	})
	if j.engine != nil {
		now.engine, err = j.engine.ask(ctx, mark)
		now.engineBytes = j.engine.bytesWritten()
	}
	asked.Wait()
	now.brokerBytes = j.broker.bytesWritten()
	now.wall = time.Since(j.fedAt)
	return now, cmp.Or(err, brokerErr)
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

// await waits until the engine has committed a backlog and its results. It returns the
// times at its last progress, so the wait for more does not count. Nor does the wait
// for a rare checkpoint: await asks for one as soon as the engine is idle.
func (j *streamJob) await(ctx context.Context, b *backlog) (at cost, err error) {
	every, quiet := pollEvery, pollEvery
	commit := j.commit
	if j.work.byWallClock() {
		every /= 5 // the wall clock is read no more exactly than this
	}
	if j.rare {
		commit = 2 * idleAfter
	}
	switch {
	case j.work.alone:
		quiet = 2*commit + time.Second
	case j.work.resultsLag() && !j.leadIn:
		quiet = time.Duration(max(j.work.instances, 1))*commit + time.Second // an epoch more between workers
	}
	var last progress
	var polled time.Duration
	var nudged time.Time
	var checked cost // when await last looked for an idle engine
	for changed := time.Now(); !last.done || time.Since(changed) < quiet; time.Sleep(every) {
		if (j.engine.side == flink || j.rare) && !last.done && time.Since(nudged) >= pollEvery {
			nudged = time.Now()
			if err := nudge(ctx, b.producer, b.ends); err != nil {
				return cost{}, err
			}
		}
		p, failed := j.progress(ctx, b.ends) // fails while the engine creates topics
		now, err := j.clocks(ctx, "time")
		if span := now.minus(checked); err == nil && j.rare && span.wall >= idleAfter {
			checked = now
			if last.done || span.engine < span.wall/4 && p == last {
				_, err = j.engine.ask(ctx, "commit")
			}
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return cost{}, fmt.Errorf("%d records before the end: %w", last.unread, errors.Join(err, failed))
		}
		busy := j.work.alone && now.engine-polled > pollEvery/5 // with files, which the log does not show
		polled = now.engine
		if failed == nil && (p != last || busy) {
			if !j.work.distant || p.written != last.written { // Flink commits offsets after results, and no reader waits for that
				at = now
			}
			last = p
			changed = time.Now()
		}
	}
	return at, nil
}

// nudge aborts a record in each partition. Flink commits its offsets only between two polls, and a poll
// that finds nothing lasts ten seconds.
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
	topics := []string{j.id + "-results"}
	committed, err1 := j.broker.admin.ListCommittedOffsets(ctx, topics...)
	if j.engine.side == streams {
		topics = nil // all, since it names its own
	}
	var read kadm.OffsetResponses
	for _, group := range j.pipelineNames() {
		if read, err = j.broker.admin.FetchOffsets(ctx, group); err != nil {
			return p, err
		}
		input.Each(func(end kadm.ListedOffset) {
			position, _ := read.Lookup(end.Topic, end.Partition)
			p.unread += max(0, end.Offset-position.At)
		})
	}
	ends, err2 := j.broker.admin.ListEndOffsets(ctx, topics...)
	if err := errors.Join(err1, err2, committed.Error(), ends.Error()); err != nil {
		return p, err
	}
	uncommitted := int64(0)
	ends.Each(func(end kadm.ListedOffset) {
		if stable, ok := committed.Lookup(end.Topic, end.Partition); ok {
			p.written += stable.Offset
			uncommitted += end.Offset - stable.Offset
		} else if strings.HasPrefix(end.Topic, j.id+"-") && strings.HasSuffix(end.Topic, "-repartition") {
			position, _ := read.Lookup(end.Topic, end.Partition)
			p.unread += max(0, end.Offset-1-position.At) // it ends with a transaction's marker
		}
	})
	p.done = p.unread == 0 && uncommitted == 0 && p.written >= j.results
	return p, nil
}
