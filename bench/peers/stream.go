package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// partitions is the size of the engines' topics.
	partitions = 4
	pollEvery  = 100 * time.Millisecond
)

// A streamJob is a job of an engine that reads and writes topics.
type streamJob struct {
	job
	work    work
	engine  *process
	broker  *broker
	results int64 // the least that the job must have written to be done
}

// stream feeds the stages to one job, and returns the engine's time for the last. It adds the
// results to got, unless that is nil.
func (l *lab) stream(ctx context.Context, p *process, w work, input []stage, got *rows) (cpu time.Duration, err error) {
	b, err := l.log(ctx, l.broker)
	if err != nil {
		return 0, err
	}
	j := &streamJob{job: l.newJob(w.name, b.addr), work: w, engine: p, broker: b}
	defer func() { err = errors.Join(err, b.deleteTopics(ctx, j.job), os.RemoveAll(j.dir)) }()
	if err := j.prepare(ctx, heapGiB<<10); err != nil { // its state may take as much as a JVM's heap
		return 0, err
	}
	if _, err := p.start(ctx, j.job); err != nil {
		return 0, err
	}
	if p.second != nil {
		if err := j.awaitBoth(ctx); err != nil {
			return 0, err
		}
	}
	for i, s := range input {
		mark := "time"
		if i == len(input)-1 {
			mark = "measure"
		}
		if cpu, err = j.feed(ctx, s.events(), mark, nil); err != nil {
			return 0, err
		}
	}
	if _, err := p.ask(ctx, "stop"); err != nil || got == nil {
		return 0, err
	}
	return cpu, j.readResults(ctx, got.add)
}

// prepare writes the job's files and creates its topics.
func (j *streamJob) prepare(ctx context.Context, stateMiB int) error {
	w := j.work
	if err := writeFiles(j.dir, map[string][]byte{w.name + ".yaml": []byte(w.pipeline(j.id, stateMiB)), w.name + ".sql": []byte(w.file(".sql"))}); err != nil {
		return err
	}
	return j.broker.createTopics(ctx, j.job, partitions, append(w.inputs(), "results")...)
}

// feed returns the engine's time for a stage. The events are one transaction, so the engine finds them
// all at once, however slowly they were written. mark is the command that reads the clock before.
// meanwhile, unless nil, runs while the engine works.
func (j *streamJob) feed(ctx context.Context, events iter.Seq[int], mark string, meanwhile func() error) (time.Duration, error) {
	client, err := j.broker.client(kgo.TransactionalID(j.id+"-input"), kgo.TransactionTimeout(10*time.Minute),
		kgo.ProducerBatchMaxBytes(512<<10), kgo.ProducerLinger(time.Second)) // full batches, however busy the machine is
	if err != nil {
		return 0, err
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		return 0, err
	}
	topics := map[string]string{}
	for _, name := range j.work.inputs() {
		topics[name] = j.id + "-" + name
	}
	if err := produce(ctx, client, j.work.event, events, topics, partitions); err != nil {
		return 0, err
	}
	ends, err := j.broker.admin.ListEndOffsets(ctx, slices.Collect(maps.Values(topics))...)
	if err := cmp.Or(err, ends.Error()); err != nil {
		return 0, err
	}
	before, err := j.engine.ask(ctx, mark)
	if err != nil {
		return 0, err
	}
	if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return 0, err
	}
	if meanwhile != nil {
		if err := meanwhile(); err != nil {
			return 0, err
		}
	}
	after, err := j.await(ctx, client, ends)
	return after - before, err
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
	return errors.Join(client.Flush(ctx), promise.Err())
}

// await waits until the engine has committed its input up to ends, and its results. It returns the
// engine's time at its last progress, so the wait for more does not count.
func (j *streamJob) await(ctx context.Context, producer *kgo.Client, ends kadm.ListedOffsets) (cpu time.Duration, err error) {
	quiet := pollEvery
	if strings.Contains(j.work.file(".yaml"), "window") { // windows can close after their input is committed
		quiet = time.Duration(max(j.work.instances, 1))*j.commit + time.Second // an epoch more between workers
	}
	if j.work.alone {
		quiet = 2*j.commit + time.Second
	}
	var last progress
	var polled time.Duration
	for changed := time.Now(); !last.done || time.Since(changed) < quiet; time.Sleep(pollEvery) {
		if j.engine.side == flink && !last.done {
			if err := nudge(ctx, producer, ends); err != nil {
				return 0, err
			}
		}
		p, failed := j.progress(ctx, ends) // fails while the engine creates topics
		now, err := j.engine.ask(ctx, "time")
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return 0, fmt.Errorf("%d records before the end: %w", last.unread, errors.Join(err, failed))
		}
		busy := j.work.alone && now-polled > pollEvery/5 // with files, which the log does not show
		if polled = now; failed == nil && (p != last || busy) {
			last, cpu, changed = p, now, time.Now()
		}
	}
	return cpu, nil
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

func (j *streamJob) readResults(ctx context.Context, add func(key, value []byte)) error {
	topic := j.id + "-results"
	ends, err := j.broker.admin.ListCommittedOffsets(ctx, topic)
	if err != nil {
		return err
	}
	client, err := j.broker.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		return err
	}
	defer client.Close()
	var left [partitions]int64
	for p, end := range ends[topic] {
		left[p] = end.Offset
	}
	for slices.Max(left[:]) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read the results: %w", err)
		}
		for r := range fetches.RecordsAll() {
			left[r.Partition] = ends[topic][r.Partition].Offset - r.Offset - 1
			if !r.Attrs.IsControl() {
				add(r.Key, r.Value)
			}
		}
	}
	return nil
}
