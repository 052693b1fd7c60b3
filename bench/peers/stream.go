package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// partitions is the size of the engines' topics.
	partitions = 4
	pollEvery  = 100 * time.Millisecond
	rareCommit = 10 * time.Second
	// idleAfter is how long an engine must use less than a quarter of a processor to count as idle.
	idleAfter = 5 * pollEvery
)

// A streamJob is a job of an engine that reads and writes topics.
type streamJob struct {
	job
	work    work
	engine  *process // nil if only the broker is measured
	broker  *broker
	results int64 // the least that the job must have written to be done

	fedAt  time.Time // when the engine last got events
	rare   bool      // it commits every rareCommit, and when await asks for it
	leadIn bool      // more input follows, so await need not wait for late results

	commits [partitions][]time.Time // of the results, once they are read
}

// stream gives each trial's job the same backlog, and counts the engine's time from then until its last commit.
// What does not count runs for all jobs together. Each job gets its backlog once the one before has stopped.
func (l *lab) stream(ctx context.Context, w work, trials []*trial) {
	warmUp, measured := stages(w.rows)
	jobs, backlogs := make([]*streamJob, len(trials)), make([]*backlog, len(trials))
	together := func(step func(i int) error) {
		var all sync.WaitGroup
		for i, t := range trials {
			all.Go(func() { t.try(func() error { return step(i) }) })
		}
		all.Wait()
	}
	inTurn := func(step func(i int) error) {
		for i, t := range trials {
			t.try(func() error { return step(i) })
		}
	}
	inTurn(func(i int) (err error) {
		jobs[i], err = l.newStreamJob(ctx, w, trials[i])
		return err
	})
	together(func(i int) error { return jobs[i].begin(ctx, warmUp.events()) })
	together(func(i int) (err error) {
		backlogs[i], err = jobs[i].write(ctx, measured.events())
		return err
	})
	inTurn(func(i int) error { return jobs[i].count(ctx, backlogs[i], trials[i]) })
	together(func(i int) error { return jobs[i].collect(ctx, trials[i]) })
	for i, t := range trials {
		if backlogs[i] != nil {
			backlogs[i].producer.Close()
		}
		if jobs[i] != nil {
			t.err = cmp.Or(t.err, jobs[i].remove(ctx))
		}
	}
}

// count releases a backlog, sets the trial's cost once the last result is committed, and stops the job.
func (j *streamJob) count(ctx context.Context, b *backlog, t *trial) error {
	before, err := j.release(ctx, b, "measure")
	if err != nil {
		return err
	}
	after, err := j.await(ctx, b)
	if err != nil {
		return err
	}
	t.cost = after.minus(before)
	if _, err := j.clocks(ctx, "measured"); err != nil {
		return err
	}
	_, err = j.engine.ask(ctx, "stop")
	return err
}

// collect gives the trial its results, if it wants them.
func (j *streamJob) collect(ctx context.Context, t *trial) (err error) {
	if t.results == nil {
		return nil
	}
	if err := j.readResults(ctx, t.results.add); err != nil {
		return err
	}
	t.epochs = j.commitsSince(j.fedAt)
	if j.work.snappy {
		t.storedBytes, err = j.storedBytes(ctx)
	}
	return cmp.Or(err, t.results.finish())
}

func (l *lab) newStreamJob(ctx context.Context, w work, t *trial) (*streamJob, error) {
	b, err := l.logUnder(ctx, w, t.side)
	if err != nil {
		return nil, err
	}
	w.sql = t.side == inSQL
	j := &streamJob{job: l.newJob(w.name, b.advertised), work: w, engine: t.engine, broker: b, rare: t.side == flink10}
	if j.rare {
		j.commit = rareCommit
	}
	return j, nil
}

func (j *streamJob) remove(ctx context.Context) error {
	return errors.Join(j.broker.deleteTopics(ctx, j.job), os.RemoveAll(j.dir))
}

// begin starts the job, and warms it up.
func (j *streamJob) begin(ctx context.Context, warmUp iter.Seq[int]) error {
	if err := j.prepare(ctx, 0); err != nil {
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
	j.leadIn = true
	_, err := j.feed(ctx, warmUp, nil)
	j.leadIn = false
	return err
}

// pipelineNames returns the names of the job's pipelines, which are those of their consumer groups.
func (j *streamJob) pipelineNames() []string {
	names := []string{j.id}
	for i := range between(1, j.work.pipelines) {
		names = append(names, fmt.Sprint(j.id, "-", i))
	}
	return names
}

// prepare writes the job's files and creates its topics.
func (j *streamJob) prepare(ctx context.Context, stateMiB int) error {
	w := j.work
	if err := writeFiles(j.dir, map[string][]byte{w.name + ".yaml": []byte(w.pipeline(j.id, stateMiB)), w.name + ".sql": []byte(w.flinkScript())}); err != nil {
		return err
	}
	if w.pipelines > 1 {
		copies := map[string][]byte{}
		for _, name := range j.pipelineNames() {
			copies[name+".yaml"] = []byte(strings.Replace(w.pipeline(j.id, stateMiB), j.id, name, 1))
		}
		if err := writeFiles(filepath.Join(j.dir, folder), copies); err != nil {
			return err
		}
	}
	if err := j.broker.createTopics(ctx, j.job, w.inputPartitions(), w.inputs()...); err != nil {
		return err
	}
	if err := j.broker.createTopics(ctx, j.job, min(w.inputPartitions(), partitions), "results"); err != nil || !w.snappy {
		return err
	}
	altered, err := j.broker.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "compression.type", Value: new("snappy")}}, j.id+"-results")
	for _, topic := range altered {
		err = cmp.Or(err, topic.Err)
	}
	return err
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
