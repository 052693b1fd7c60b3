package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/bench/internal/events"
)

// This scenario takes one large state through its life: a backlog builds it, and the later stages use it.

const newKeysYAML = `pipeline: %s
sources:
  in: {topic: %s, format: json, schema: {id: string, at: timestamp(us)}, event_time: {field: at, out_of_order: 0s, idle: never}}
operators:
  once: {from: in, dedup: {by: [id], within: 24h, lateness: 0s}}
sinks:
  out: {from: once, topic: %s, format: json}
`

const (
	steadyPerSecond = 2000
	// speedUp is how much faster input and checkpoints come while a run lacks compactions.
	speedUp = 50
	// neededCompactions of the base level make a steady figure count.
	neededCompactions = 2
	// tailEvents are a little fewer than make a checkpoint of large state due.
	tailEvents = 900_000
)

// newKeys is a trial of dedup.
type newKeys struct {
	*trial
	deliveries *events.Deliveries
}

// laterStages follow the backlog. -stages selects among them.
var laterStages = []string{"steady", "restart", "restore", "expire"}

func keysDedup(ctx context.Context, b *fixture) error {
	stages := laterStages
	if b.stages != "" {
		stages = strings.Split(b.stages, ",")
	}
	for _, name := range stages {
		if name != "backlog" && !slices.Contains(laterStages, name) {
			return fmt.Errorf("-stages: %q is not one of backlog, %s", name, strings.Join(laterStages, ", "))
		}
	}
	k := newKeys{deliveries: new(events.Deliveries)}
	err := b.withTrial(ctx, comparison{yaml: newKeysYAML}, k.deliveries.Append, func(t *trial) error {
		k.trial = t
		return k.run(ctx, stages)
	})
	if err != nil || k.trial == nil {
		return err
	}
	if want := k.produced - k.produced/events.RepeatEvery; b.written.Rows != want {
		return fmt.Errorf("%d rows have passed, but there are %d IDs", b.written.Rows, want)
	}
	return nil
}

// run runs the backlog and the wanted stages. Between two of them, all workers run and have committed all events.
func (k newKeys) run(ctx context.Context, wanted []string) error {
	if err := k.backlog(ctx); err != nil {
		return fmt.Errorf("backlog: %w", err)
	}
	for i, stage := range []func(context.Context) error{k.steady, k.restart, k.restore, k.expire} {
		if !slices.Contains(wanted, laterStages[i]) {
			continue
		}
		err := stage(ctx)
		if err == nil {
			err = k.finish(ctx)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", laterStages[i], err)
		}
	}
	return nil
}

// produceUpToRepeat writes at least n events. The last is a repeat, so dedup holds back no result.
func (k newKeys) produceUpToRepeat(ctx context.Context, n int) error {
	end := (k.produced + n + events.RepeatEvery - 1) / events.RepeatEvery * events.RepeatEvery
	return k.produce(ctx, end-k.produced)
}

// finish lets all workers commit all results.
func (k newKeys) finish(ctx context.Context) error {
	if err := k.produceUpToRepeat(ctx, 0); err != nil {
		return err
	}
	return k.catchUp(ctx)
}

// backlog measures each worker alone, from one size of the state to the next.
func (k newKeys) backlog(ctx context.Context) error {
	if err := k.produceUpToRepeat(ctx, k.keys); err != nil {
		return err
	}
	sizes := slices.DeleteFunc([]int{1e6, 2e6, 5e6, 10e6, 20e6, 30e6}, func(n int) bool { return n >= k.produced })
	for _, w := range k.workers {
		var before usage
		began := time.Now()
		for _, size := range append(sizes, k.produced) {
			if err := k.await(ctx, w, size); err != nil {
				return err
			}
			if u := w.since(before); u.events > 0 { // one commit can pass two sizes
				k.noteCost(w, fmt.Sprintf("backlog, up to %d keys", size), u)
				before = w.usage()
			}
		}
		k.noteBacklog(w, began)
		if err := k.rest(ctx, w); err != nil {
			return err
		}
	}
	return nil
}

// steadyRun is a worker's part in the stage steady.
type steadyRun struct {
	*worker
	start              usage
	earlierCompactions float64
	compactions        float64 // since the measurement began
	slow, fast         usage

	writtenBytes float64
	lastWrite    time.Time
	longestPause time.Duration // between writes to the disk; checkpoints are at least that far apart
}

func (r *steadyRun) watchWrites() {
	if written := r.usage().writtenBytes; written != r.writtenBytes || r.lastWrite.IsZero() {
		r.writtenBytes, r.lastWrite = written, time.Now()
	}
	r.longestPause = max(r.longestPause, time.Since(r.lastWrite))
}

func (r *steadyRun) count() error {
	n, err := r.baseCompactions()
	r.compactions = n - r.earlierCompactions
	return err
}

// steady feeds all workers at once, which leaves the processors mostly idle. A worker whose run lacks the needed
// compactions continues at a high rate. That part pays for whole checkpoints and compactions, and the first for the
// commits of a slow input, so the sum of their costs per event is an upper bound.
func (k newKeys) steady(ctx context.Context) error {
	if err := k.feed(ctx, steadyPerSecond, k.steadyFor/10, nil); err != nil { // ends what the backlog has left to do
		return err
	}
	var runs []*steadyRun
	for _, w := range k.workers {
		earlier, err := w.baseCompactions()
		if err != nil {
			return err
		}
		w.mark()
		runs = append(runs, &steadyRun{worker: w, start: w.usage(), earlierCompactions: earlier})
	}
	count := func() (_ bool, err error) {
		for _, r := range runs {
			r.watchWrites()
			err = errors.Join(err, r.count())
		}
		return false, err
	}
	if err := k.feed(ctx, steadyPerSecond, k.steadyFor, count); err != nil {
		return err
	}
	for _, r := range runs {
		if err := r.count(); err != nil {
			return err
		}
		r.slow = r.since(r.start)
		k.noteCost(r.worker, "steady, slow part", r.slow)
		k.note(r.worker, "steady, slow part: compactions of the base level", r.compactions)
		k.note(r.worker, "steady, slow part: s of the longest pause between writes", r.longestPause.Seconds())
		k.note(r.worker, "steady, slow part: s of the longest gap between commits", r.longestGap.Seconds())
	}
	if err := k.hasten(ctx, runs); err != nil {
		return err
	}
	for _, r := range runs {
		k.noteSteady(r)
		if err := r.configure(""); err != nil {
			return err
		}
	}
	return nil
}

// hasten feeds the workers that lack compactions, for at most twice the steady period, and stops the others.
// By default a faster input would put more events in each checkpoint, and so hide some of their cost. Hence the
// interval is set, to hold no more events than in the slow part.
func (k newKeys) hasten(ctx context.Context, runs []*steadyRun) error {
	var lacking []*steadyRun
	for _, r := range runs {
		if r.compactions < neededCompactions {
			lacking = append(lacking, r)
		} else if err := r.stop(); err != nil {
			return err
		}
	}
	if len(lacking) == 0 {
		return nil
	}
	for _, r := range lacking {
		every := min(max(r.longestPause/speedUp, 100*time.Millisecond), 10*time.Minute) // the option's range
		if err := r.configure(fmt.Sprintf("options: {checkpoint: %dms}\n", every.Milliseconds())); err != nil {
			return err
		}
		if err := errors.Join(k.produce(ctx, 1), k.await(ctx, r.worker, k.produced)); err != nil {
			return err
		}
		r.start = r.usage()
	}
	measure := func() (_ bool, err error) {
		for _, r := range lacking {
			err = errors.Join(err, r.count())
			r.fast = r.since(r.start)
		}
		lacking = slices.DeleteFunc(lacking, func(r *steadyRun) bool { return r.compactions >= neededCompactions })
		return len(lacking) == 0, err
	}
	if err := k.feed(ctx, speedUp*steadyPerSecond, 2*k.steadyFor, measure); err != nil {
		return err
	}
	_, err := measure()
	return err
}

func (k newKeys) noteSteady(r *steadyRun) {
	if r.fast.events > 0 {
		k.note(r.worker, "steady, fast part: million events", float64(r.fast.events)/1e6)
		k.noteCost(r.worker, "steady, fast part", r.fast)
	}
	k.note(r.worker, "steady: compactions of the base level", r.compactions)
	what := "steady"
	if r.compactions < neededCompactions {
		what = "steady, with too few compactions to count (raise -steady)"
	}
	k.note(r.worker, what+": µs an event", 1e6*(r.slow.perEvent(r.slow.cpuSeconds)+r.fast.perEvent(r.fast.cpuSeconds)))
	k.note(r.worker, what+": bytes written an event", r.slow.perEvent(r.slow.writtenBytes)+r.fast.perEvent(r.fast.writtenBytes))
}

// restart kills the workers with the longest tail that their checkpoints leave.
func (k newKeys) restart(ctx context.Context) error {
	if err := k.stop(); err != nil { // that checkpoints, so the tail begins here
		return err
	}
	if err := errors.Join(k.produce(ctx, min(k.keys, tailEvents)), k.catchUp(ctx)); err != nil {
		return err
	}
	// A build that checkpoints by the clock does so meanwhile, and keeps its advantage.
	if err := errors.Join(k.feed(ctx, steadyPerSecond, min(k.steadyFor, 20*time.Second), nil), k.finish(ctx)); err != nil {
		return err
	}
	for _, w := range k.workers {
		if err := w.kill(); err != nil {
			return err
		}
	}
	return k.resume(ctx, "restart after kill -9")
}

// restore starts the workers with empty disks.
func (k newKeys) restore(ctx context.Context) error {
	for _, w := range k.workers {
		if err := errors.Join(w.kill(), os.RemoveAll(w.dir)); err != nil {
			return err
		}
	}
	return k.resume(ctx, "restore")
}

// resume measures each worker alone, from its start until it has committed new results.
func (k newKeys) resume(ctx context.Context, stage string) error {
	if err := k.produceUpToRepeat(ctx, 1); err != nil {
		return err
	}
	k.note(k.workers[0], stage+": million keys", float64(k.produced)/1e6)
	for _, w := range k.workers {
		began := time.Now()
		if err := k.await(ctx, w, k.produced); err != nil {
			return err
		}
		k.note(w, stage+": s until the next result", time.Since(began).Seconds())
		k.note(w, stage+": s of processor time", w.usage().cpuSeconds)
		k.note(w, stage+": MiB resident at most", w.peakMiB())
		if err := k.rest(ctx, w); err != nil {
			return err
		}
	}
	return nil
}

// expire moves event time past the day of all keys. It feeds all workers at once, until this build has freed nine
// tenths of its disk, and at most for the steady period.
func (k newKeys) expire(ctx context.Context) error {
	if err := k.noteDisk("expire: MiB on disk before"); err != nil {
		return err
	}
	before, err := k.workers[0].diskMiB()
	if err != nil {
		return err
	}
	for _, w := range k.workers {
		w.mark()
	}
	k.deliveries.Later = k.produced
	began := time.Now()
	err = k.feed(ctx, steadyPerSecond, k.steadyFor, func() (bool, error) {
		size, err := k.workers[0].diskMiB()
		return size < before/10, err
	})
	if err != nil {
		return err
	}
	k.note(k.workers[0], "expire: s of input", time.Since(began).Seconds())
	if err := errors.Join(k.noteDisk("expire: MiB on disk afterwards"), k.finish(ctx)); err != nil {
		return err
	}
	for _, w := range k.workers {
		k.note(w, "expire: s of the longest gap between commits", w.longestGap.Seconds())
	}
	return nil
}

func (k newKeys) noteDisk(what string) error {
	for _, w := range k.workers {
		size, err := w.diskMiB()
		if err != nil {
			return err
		}
		k.note(w, what, size)
	}
	return nil
}
