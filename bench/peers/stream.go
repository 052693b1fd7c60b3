package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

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

	notBefore    time.Time     // feed holds its events back until then
	fedAt        time.Time     // when the engine last got events
	measuredFrom time.Duration // the engine's time at the mark "measure"

	commits [partitions][]time.Time // of the results, once they are read
}

// checkpoints is how many of Millrace's checkpoints a work with state pays for.
const checkpoints = 3

// stream feeds the stages to a job for each trial.
//
// Millrace would finish before its first checkpoint. So it gets the events of a work with state in pieces, each of which
// a checkpoint follows. The last is that of a clean stop, which also completes the others. All of this time counts.
func (l *lab) stream(ctx context.Context, w work, trials ...*trial) (err error) {
	interval, err := w.checkpointEvery()
	if err != nil {
		return err
	}
	pieces := 1
	if interval > 0 && trials[0].side == millrace {
		pieces = checkpoints
	}
	warmUp, measured := stages(l.rows)
	jobs := make([]*streamJob, len(trials))
	for i, t := range trials {
		if jobs[i], err = l.newStreamJob(ctx, w, t); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, jobs[i].remove(ctx)) }()
		if err := jobs[i].begin(ctx, warmUp); err != nil {
			return err
		}
	}
	began := time.Now()
	for k := range pieces {
		for i, j := range jobs {
			if err := j.feedPiece(ctx, measured, k, pieces, interval, &trials[i].cost); err != nil {
				return err
			}
		}
	}
	for i, t := range trials {
		if t.results != nil {
			err = cmp.Or(err, jobs[i].readResults(ctx, t.results.add))
			t.epochs = jobs[i].commitsSince(began)
		}
	}
	return err
}

func (l *lab) newStreamJob(ctx context.Context, w work, t *trial) (*streamJob, error) {
	side := l.broker
	if w.part == processorsPart {
		side = t.side
	}
	b, err := l.log(ctx, side)
	if err != nil {
		return nil, err
	}
	w.sql = t.side == inSQL
	return &streamJob{job: l.newJob(w.name, b.addr), work: w, engine: t.engine, broker: b}, nil
}

func (j *streamJob) remove(ctx context.Context) error {
	return errors.Join(j.broker.deleteTopics(ctx, j.job), os.RemoveAll(j.dir))
}

// begin starts the job, and warms it up.
func (j *streamJob) begin(ctx context.Context, warmUp stage) error {
	if err := j.prepare(ctx, heapGiB<<10); err != nil { // its state may take as much as a JVM's heap
		return err
	}
	if _, err := j.engine.start(ctx, j.job); err != nil {
		return err
	}
	if j.engine.second != nil {
		if err := j.awaitBoth(ctx); err != nil {
			return err
		}
	}
	_, err := j.feed(ctx, warmUp.events(), "time", nil)
	return err
}

// feedPiece feeds the k-th piece of a stage, an interval after the one before, and adds to the stage's cost.
// After the last piece it stops the job.
func (j *streamJob) feedPiece(ctx context.Context, s stage, k, pieces int, interval time.Duration, sum *cost) error {
	mark := "measure"
	if k > 0 {
		mark, j.notBefore = "time", j.fedAt.Add(interval)
	}
	spent, err := j.feed(ctx, s.piece(k, pieces), mark, nil)
	*sum = cost{sum.engine + spent.engine, sum.broker + spent.broker, sum.wall + spent.wall}
	if err != nil || k < pieces-1 {
		return err
	}
	stopped, err := j.engine.ask(ctx, "stop")
	if pieces > 1 {
		sum.engine = stopped - j.measuredFrom
	}
	return err
}

// prepare writes the job's files and creates its topics.
func (j *streamJob) prepare(ctx context.Context, stateMiB int) error {
	w := j.work
	if err := writeFiles(j.dir, map[string][]byte{w.name + ".yaml": []byte(w.pipeline(j.id, stateMiB)), w.name + ".sql": []byte(w.file(".sql"))}); err != nil {
		return err
	}
	return j.broker.createTopics(ctx, j.job, partitions, append(w.inputs(), "results")...)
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
			if r.Attrs.IsControl() {
				j.commits[r.Partition] = append(j.commits[r.Partition], r.Timestamp)
			} else {
				add(r.Key, r.Value)
			}
		}
	}
	return nil
}

// commitsSince returns how many transactions have written results since a time, to the partition that had the most. It is at least 1.
func (j *streamJob) commitsSince(since time.Time) int {
	most := 1
	for _, times := range j.commits {
		earlier, _ := slices.BinarySearchFunc(times, since, time.Time.Compare)
		most = max(most, len(times)-earlier)
	}
	return most
}
