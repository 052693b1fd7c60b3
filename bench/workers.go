package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/bench/internal/events"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
)

var workerScenarios = []scenario{
	{"workers_10k", spread{windows("auction", 10, 1), events.Bid, 2}.run},
	// Too few rows share a key to be combined, so all of them travel.
	{"workers_1m", spread{windows("bidder", 100, 1), events.Bid, 2}.run},
	{"workers_hot", spread{windows("bidder", 10, 1), hotBid, 2}.run},
	{"workers_32", spread{windows("auction", 10, 1), events.Bid, 32}.run},
	{"workers_idle", idleWorkers},
}

// hotBid is a bid of one bidder in nine cases of ten.
func hotBid(b []byte, i int) []byte {
	if i%20 < 2 { // one in each partition
		return events.Bid(b, i)
	}
	return events.BidOf(b, i, 0, uint64(i%100_000), events.TimeMs(i))
}

// spread compares a pipeline on one worker with the same on several. They all run in this process, so the
// figure is the sum over the workers and the log.
type spread struct {
	comparison
	event   func(b []byte, i int) []byte
	workers int
}

func (s spread) run(ctx context.Context, b *fixture) error {
	same := &outputChecker{b: b}
	one, several := s.side(ctx, b, 1, same), s.side(ctx, b, s.workers, same)
	if b.twin != nil { // which may not know workers
		return b.compare(one)
	}
	several.profile = true
	return b.compare(one, several)
}

// side returns a side whose workers wait, already spread, until all events appear with one commit.
func (s spread) side(ctx context.Context, b *fixture, workers int, same *outputChecker) side {
	var c *crew
	var feeder *kgo.Client
	return side{
		name: workersName(workers), events: b.rows,
		prepare: func() (err error) {
			if c, err = b.startCrew(ctx, s.yaml, workers, s.workers, max(16, s.workers)); err != nil {
				return err
			}
			if feeder, err = s.feed(ctx, b, c.input); err != nil {
				return errors.Join(err, c.stop())
			}
			return nil
		},
		run: func() error {
			defer feeder.Close()
			results := cmp.Or(same.first, &fingerprint{}).Rows // known after the warm-up
			err := feeder.EndTransaction(ctx, kgo.TryCommit)
			if err == nil {
				err = c.await(ctx, func() bool { return c.reached(b.rows, results) })
			}
			if err != nil {
				return errors.Join(err, c.stop())
			}
			return nil
		},
		check: func() error {
			if err := c.stop(); err != nil {
				return err
			}
			return errors.Join(same.check(ctx, c.output), b.client.DeleteTopics(ctx, c.input))
		},
	}
}

func workersName(n int) string {
	if n == 1 {
		return "1 worker"
	}
	return fmt.Sprint(n, " workers")
}

// feed writes the events in a transaction, and returns the client that can commit it.
func (s spread) feed(ctx context.Context, b *fixture, topic string) (*kgo.Client, error) {
	cl, err := b.kgoClient(kgo.TransactionalID(topic), kgo.TransactionTimeout(10*time.Minute), kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(512<<10), kgo.ProducerLinger(time.Second), kgo.MaxBufferedRecords(200_000))
	if err != nil {
		return nil, err
	}
	if err = cl.BeginTransaction(); err == nil {
		first := kgo.AbortingFirstErrPromise(cl)
		for i := range b.rows {
			cl.Produce(ctx, &kgo.Record{Partition: int32(i % s.workers), Value: s.event(make([]byte, 0, 256), i)}, first.Promise())
		}
		err = errors.Join(cl.Flush(ctx), first.Err())
	}
	if err != nil {
		cl.Close()
		return nil, err
	}
	return cl, nil
}

// crew is the running workers of one pipeline.
type crew struct {
	input, output string
	state         string // the directory of all workers
	workers       []*engine.Pipeline

	cancel  context.CancelFunc
	running sync.WaitGroup
	ended   chan error // receives the result of each worker
}

// startCrew starts a pipeline on a new input topic, and waits until each worker runs a shard.
func (b *fixture) startCrew(ctx context.Context, yaml string, workers, inputPartitions, statePartitions int) (_ *crew, err error) {
	name := b.unique("bench")
	c := &crew{input: b.unique("in"), state: filepath.Join(b.data, "state", name), ended: make(chan error, workers)}
	if c.output, err = b.output(ctx); err != nil {
		return nil, err
	}
	if err := b.client.EnsureTopics(ctx, client.TopicSpec{Name: c.input, Partitions: int32(inputPartitions)}); err != nil {
		return nil, err
	}
	options := fmt.Sprint("state_partitions: ", statePartitions)
	if workers > 1 {
		options += fmt.Sprint(", workers: ", workers)
	}
	graph, err := dsl.Parse("bench.yaml", fmt.Appendf(nil, yaml+"options: {%s}\n", name, c.input, c.output, options), dsl.Catalog{})
	if err != nil {
		return nil, err
	}
	runCtx, cancel := context.WithCancel(ctx)
	c.cancel = cancel
	for i := range workers {
		worker := fmt.Sprint(i)
		p, err := engine.Open(engine.Options{Graph: graph, Cluster: b.session, Worker: worker, StateDir: filepath.Join(c.state, worker)})
		if err != nil {
			return nil, errors.Join(err, c.stop())
		}
		c.workers = append(c.workers, p)
		c.running.Go(func() { c.ended <- p.Run(runCtx) })
	}
	last := client.TopicPartition{Topic: name + ".shards", Partition: int32(workers - 1)}
	if err := c.await(ctx, func() bool { return workers == 1 || b.hasRecords(ctx, last) }); err != nil {
		return nil, errors.Join(err, c.stop())
	}
	return c, nil
}

// hasRecords reports whether a partition exists and has been written to. It waits a little if not.
func (b *fixture) hasRecords(ctx context.Context, tp client.TopicPartition) bool {
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	if ends, err := b.client.ListOffsets(ctx, client.HighWatermark, tp); err == nil && ends[tp] > 0 {
		return true
	}
	<-ctx.Done()
	return false
}

// await polls until done, and fails if a worker ends before.
func (c *crew) await(ctx context.Context, done func() bool) error {
	for !done() {
		select {
		case err := <-c.ended:
			return errors.Join(errors.New("a worker has ended"), err)
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Duration(len(c.workers)) * 5 * time.Millisecond): // asking costs the same for any number
		}
	}
	return nil
}

// reached reports whether the workers have read and written that many rows.
func (c *crew) reached(in, out int) bool {
	for _, p := range c.workers {
		stats := p.Stats()
		in, out = in-int(stats.RowsIn), out-int(stats.RowsOut)
	}
	return in <= 0 && out <= 0
}

// stop lets the workers commit all that they have read, and removes their state.
func (c *crew) stop() (err error) {
	c.cancel()
	c.running.Wait()
	for len(c.ended) > 0 {
		err = errors.Join(err, <-c.ended)
	}
	for _, p := range c.workers {
		err = errors.Join(err, p.Close())
	}
	return errors.Join(err, os.RemoveAll(c.state))
}

// idleCost is the processor time that a pipeline without input takes, with its log.
type idleCost struct {
	Workers int     `json:"workers"`
	Cores   float64 `json:"cores"`
}

func idleWorkers(ctx context.Context, b *fixture) error {
	if b.twin != nil { // which may not know workers
		return nil
	}
	counts, period := []int{1, 2, 8, 32}, 10*time.Second
	if b.quick {
		counts, period = []int{2}, 100*time.Millisecond
	}
	for _, n := range counts {
		c, err := b.startCrew(ctx, windows("auction", 10, 1).yaml, n, 32, 32)
		if err != nil {
			return err
		}
		time.Sleep(period / 5) // past the first epochs
		got, _ := measure(func() error { time.Sleep(period); return nil })
		if err := c.stop(); err != nil {
			return err
		}
		b.report.Idle = append(b.report.Idle, idleCost{n, got.cpu.Seconds() / got.wall.Seconds()})
	}
	return nil
}

func printIdleCosts(w io.Writer, costs []idleCost) {
	for _, c := range costs {
		fmt.Fprintf(w, "%-12s %-24s %.3f cores\n", "workers_idle", workersName(c.Workers), c.Cores)
	}
}
