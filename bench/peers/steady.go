package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// rehearsalSpeed is how much faster a flow runs that only warms a JVM up. Its compiler waits for thousands of calls,
// which would take a minute for code that runs once a request.
const rehearsalSpeed = 5

// steadyWorks returns the works with steady input. The highest rate comes first, since it warms a JVM up for the others.
func steadyWorks(o options) []work {
	const tumbling, corrected, filter = "engines/tumbling", "steady/corrected", "steady/filter"
	works := []work{
		{name: "tumbling100k", path: tumbling, flow: flow{rate: 100_000}, timed: true},
		{name: "tumbling10k", path: tumbling, timed: true},
		{name: "tumbling1k", path: tumbling, flow: flow{rate: 1000}, timed: true},
		{name: "corrected1k", path: corrected, flow: flow{rate: 1000}, updates: true},
		{name: "filter10k", path: filter, timed: true},
		{name: "filter1k", path: filter, flow: flow{rate: 1000}, timed: true},
		{name: "pipelines", path: tumbling, flow: flow{rate: 1000}, pipelines: 20, label: "tumbling, 20 pipelines"},
		{name: "partitions", path: tumbling, partitions: 256, label: "tumbling, 256 partitions"},
		{name: "join10k", path: "steady/join", flow: flow{paired: true}},
		{name: "go10k", path: "steady/go"},
		{name: "totals10k", path: "engines/totals", flow: flow{keys: o.keys / 2}, updates: true, label: fmt.Sprintf("count and sum, %g M keys", float64(o.keys)/2e6)},
		{name: "requests", path: tumbling, part: logPart, label: "small requests"},
	}
	for i := range works {
		w := &works[i]
		w.part = cmp.Or(w.part, steadyPart)
		w.sides = []string{millrace}
		w.measure = measureSteady
		w.partitions = cmp.Or(w.partitions, 32)
		w.flow.rate = cmp.Or(w.flow.rate, 10_000)
		w.flow.head = 5000
		w.flow.leadIn = min(3*time.Second, o.duration)
		w.flow.counted = o.duration
		switch {
		case w.timed || w.path == corrected:
			w.sides = append(w.sides, flink, flink10)
			w.flow.head = o.rows / 4 // for the code that Flink generates
		case w.flow.keys > 0:
			w.flow.head = w.flow.keys
			w.flow.leadIn = min(12*time.Second, o.duration) // past the checkpoint of the head
		case w.part == logPart:
			w.sides = append(w.sides, kafka)
			w.measure = measureRequests
		}
	}
	return works
}

// measureSteady runs the sides strictly one after the other, since on a busy machine each would get larger batches.
func measureSteady(ctx context.Context, l *lab, w work, r *report) error {
	var errs []error
	var check checker
	for _, side := range w.sides {
		t := &trial{side: side, results: newRows(side, w.flow.timeMs(w.flow.firstCloser()))}
		t.err = l.steady(ctx, w, t)
		if err := check.add(t); err != nil {
			errs = append(errs, err)
			continue
		}
		engine, broker := w.flow.perEvent(t.cost.engine), w.flow.perEvent(t.cost.broker)
		r.add(w, w.title(), usPerEvent, side, engine)
		r.add(w, w.title(), usPerEvent, brokerOf(side), broker)
		latency := ""
		if t.latency > 0 {
			r.add(work{part: latencyPart, name: w.name}, "latency of "+w.title(), milliseconds, side, t.latency.Seconds()*1000)
			latency = fmt.Sprint(", median latency ", t.latency.Round(time.Millisecond))
		}
		fmt.Fprintf(os.Stderr, "%-12s %-9s %7.2f + %6.2f µs/event %8d rows%s\n", w.name, side, engine, broker, t.results.total, latency)
		r.remark(w, t)
	}
	return errors.Join(errs...)
}

// perEvent returns the microseconds for each counted event.
func (f flow) perEvent(d time.Duration) float64 {
	return d.Seconds() * 1e6 / float64(f.eventsIn(f.counted))
}

// steady runs a trial, after a rehearsal if its engine or its broker is a JVM that has had none.
func (l *lab) steady(ctx context.Context, w work, t *trial) (err error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout+2*l.duration)
	defer cancel()
	l.endMillrace()
	side := t.side
	if side == flink10 && slices.Contains(w.sides, flink) {
		side = flink // the same warm JVM
	}
	if t.engine, _, err = l.engine(side); err != nil {
		return err
	}
	b, err := l.logUnder(ctx, w, t.side)
	if err == nil && (t.engine.needsRehearsal() || b.needsRehearsal()) {
		t.engine.rehearsed, b.rehearsed = true, true
		err = l.flowThrough(ctx, w.rehearsal(), &trial{side: side, engine: t.engine}, requestEvery/rehearsalSpeed)
	}
	if err == nil {
		err = l.flowThrough(ctx, w, t, requestEvery)
	}
	if err != nil {
		t.engine.kill()
	}
	return err
}

func (p *process) needsRehearsal() bool { return !isMillrace(p.side) && !p.rehearsed }

// rehearsal returns a light form of the work, with three times as many requests.
func (w work) rehearsal() work {
	w.flow.rate = 1000
	w.flow.counted *= 3
	return w
}

// flowThrough feeds the work's flow to a new job.
func (l *lab) flowThrough(ctx context.Context, w work, t *trial, every time.Duration) (err error) {
	w.event = w.flow.event
	j, err := l.newStreamJob(ctx, w, t)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, j.remove(ctx)) }()
	if err := j.begin(ctx, between(-w.flow.head, 0)); err != nil {
		return err
	}
	if w.flow.keys > 0 { // to compare millions of rows would take longer than the work, and later totals include these
		if err := j.dropResults(ctx); err != nil {
			return err
		}
	}
	if err := j.pace(ctx, t, every); err != nil {
		return err
	}
	if t.results != nil {
		if err := j.finishFlow(ctx, t, w.adding(t.results)); err != nil {
			return err
		}
	}
	_, err = j.engine.ask(ctx, "stop")
	return err
}

// adding returns what adds a flow's results to rows. A filter passes on the keys of the flow's records, and its
// results must not replace each other by those keys.
func (w work) adding(results *rows) func(key, value []byte) {
	if w.updates {
		return results.add
	}
	return func(_, value []byte) { results.add(nil, value) }
}

func (j *streamJob) dropResults(ctx context.Context) error {
	ends, err := j.broker.admin.ListCommittedOffsets(ctx, j.id+"-results")
	if err == nil {
		_, err = j.broker.admin.DeleteRecords(ctx, ends.Offsets())
	}
	return err
}

// pace sends the lead-in and the counted part of the flow, and sets the trial's figures.
func (j *streamJob) pace(ctx context.Context, t *trial, every time.Duration) (err error) {
	p, err := j.newPacer(ctx, every)
	if err != nil {
		return err
	}
	defer p.conn.Close()
	if j.work.timed {
		watching, stop := context.WithCancel(ctx)
		var watcher sync.WaitGroup
		var failed error
		watcher.Go(func() { t.latency, failed = j.medianLatency(watching, p.began) })
		defer func() {
			stop()
			watcher.Wait()
			err = cmp.Or(err, failed)
		}()
	}
	if err := p.send(ctx, p.flow.leadIn); err != nil {
		return err
	}
	before, err := j.clocks(ctx, "measure")
	if err != nil {
		return err
	}
	if err := p.send(ctx, p.flow.counted); err != nil {
		return err
	}
	if late := time.Since(p.due()); late > time.Second {
		t.remark = fmt.Sprintf("the broker took the last request %.0f s late", late.Seconds())
	}
	after, err := j.clocks(ctx, "measured")
	t.cost = after.minus(before)
	return err
}

// medianLatency reads committed results until ctx ends. It returns 0 if none came.
func (j *streamJob) medianLatency(ctx context.Context, began time.Time) (time.Duration, error) {
	client, err := j.broker.client(kgo.ConsumeTopics(j.id+"-results"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	var delays []time.Duration
	for fetches := client.PollFetches(ctx); ctx.Err() == nil; fetches = client.PollFetches(ctx) {
		now := time.Since(began)
		if err := fetches.Err(); err != nil {
			return 0, err
		}
		for r := range fetches.RecordsAll() {
			if due := resultDue(r.Value); due >= j.work.flow.leadIn {
				delays = append(delays, now-due)
			}
		}
	}
	if len(delays) == 0 {
		return 0, nil
	}
	slices.Sort(delays)
	return delays[len(delays)/2], nil
}

// finishFlow closes the windows and reads the results. An engine that has not kept up looks too cheap, so it gets a remark.
func (j *streamJob) finishFlow(ctx context.Context, t *trial, add func(key, value []byte)) error {
	f := j.work.flow
	ends, err := j.inputEnds(ctx)
	if err != nil {
		return err
	}
	p, err := j.progress(ctx, ends)
	if err != nil {
		return err
	}
	if behind := int(p.unread) / len(j.pipelineNames()); behind > f.eventsIn(j.commit+2*time.Second) {
		t.remark = fmt.Sprintf("the engine ended %d s behind its input", behind/f.rate)
	}
	if _, err := j.feed(ctx, f.closers(j.work.partitions), nil); err != nil {
		return err
	}
	return j.readResults(ctx, add)
}

// measureRequests reports what a flow costs a broker if nobody reads it.
func measureRequests(ctx context.Context, l *lab, w work, r *report) error {
	for _, synced := range []bool{false, true} {
		for _, side := range w.sides {
			if synced && side == kafka {
				continue
			}
			t := &trial{side: side}
			if err := l.receive(ctx, w, t, logSetup{side: side, synced: synced}); err != nil {
				return fmt.Errorf("%s: %w", side, err)
			}
			us := w.flow.perEvent(t.cost.broker)
			if !synced {
				r.add(w, w.title(), usPerEvent, side, us)
			}
			if synced || side == kafka {
				r.add(w, w.title()+", only Millrace syncs", usPerEvent, side, us)
			}
			fmt.Fprintf(os.Stderr, "%-12s %-9s %7.2f µs/event, synced: %v\n", w.name, side, us, synced)
			r.remark(w, t)
		}
	}
	return nil
}

// receive runs a trial that has a broker and no engine.
func (l *lab) receive(ctx context.Context, w work, t *trial, setup logSetup) error {
	ctx, cancel := context.WithTimeout(ctx, l.timeout+2*l.duration)
	defer cancel()
	l.endMillrace()
	b, err := l.logWith(ctx, setup)
	if err != nil {
		return err
	}
	if setup.synced {
		w.name += ".synced" // for the profile
	}
	once := func(w work, t *trial, every time.Duration) error {
		j := &streamJob{job: l.newJob(w.name, b.addr), work: w, broker: b}
		err := b.createTopics(ctx, j.job, w.partitions, w.inputs()...)
		if err == nil {
			err = j.pace(ctx, t, every)
		}
		return errors.Join(err, j.remove(ctx))
	}
	if b.needsRehearsal() {
		b.rehearsed = true
		if err := once(w.rehearsal(), new(trial), requestEvery/rehearsalSpeed); err != nil {
			return err
		}
	}
	return once(w, t, requestEvery)
}
