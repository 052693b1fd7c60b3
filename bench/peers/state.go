package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// stateMiB is the budget of the part "state". Flink gives RocksDB half of its 512 MiB of managed memory.
const stateMiB = 256

// chunk is the most events that the broker holds at once.
const chunk = 5_000_000

// A stateJob builds up large state, in an engine process of its own.
type stateJob struct {
	streamJob
	lab    *lab
	side   string
	crowd  *crowd // bids while one window stays open; nil for the work dedup
	report *report
	peak   float64 // resident MiB of its processes

	brokerTime time.Duration // for the bids of the current step
}

// measureState returns the measure of a work that runs a script on each side. The script checks the results.
func measureState(script func(*stateJob, context.Context) error) func(context.Context, *lab, work, *report) error {
	return func(ctx context.Context, l *lab, w work, r *report) error {
		var errs []error
		for _, side := range w.sides {
			j := &stateJob{streamJob: streamJob{work: w, rare: side == flink10}, lab: l, side: side, report: r}
			if err := j.run(ctx, script); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", side, err))
			}
		}
		return errors.Join(errs...)
	}
}

func (j *stateJob) run(ctx context.Context, script func(*stateJob, context.Context) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, j.lab.timeout*time.Duration(1+j.lab.keys/2_000_000)+j.work.flow.counted)
	defer cancel()
	if j.broker, err = j.lab.log(ctx, j.lab.broker); err != nil {
		return err
	}
	j.job = j.lab.newJob(j.work.name, j.broker.addr)
	defer func() { err = errors.Join(err, j.broker.deleteTopics(ctx, j.job), os.RemoveAll(j.dir)) }()
	budget := max(stateMiB, 8*j.lab.keys>>20) // the manual asks for eight bytes a key
	switch {
	case j.side == inMemory:
		budget = 64 << 10
	case j.work.flow.unique:
		budget = 0
	}
	if j.rare {
		j.commit = rareCommit
	}
	addrs, err := freeAddresses()
	j.console = addrs[0]
	if err := cmp.Or(err, j.prepare(ctx, budget), writeFiles(j.dir, map[string][]byte{"token": []byte(consoleToken)})); err != nil {
		return err
	}
	defer j.kill()
	if err := j.start(ctx); err != nil {
		return err
	}
	if err := script(j, ctx); err != nil {
		return err
	}
	j.kill()
	if j.peak > 0 && isMillrace(j.side) { // a JVM's heap is larger than it needs
		j.note(j.work.name+": most resident memory", mebibytes, j.peak)
	}
	return nil
}

// checkCrowd returns an error unless each bidder has one result, and the right one.
func (j *stateJob) checkCrowd(ctx context.Context) error {
	var wrong error
	err := j.readResults(ctx, func(_, value []byte) {
		if wrong == nil {
			wrong = j.crowd.check(string(value))
		}
	})
	return cmp.Or(err, wrong, j.crowd.missing())
}

// start runs the job in a new process.
func (j *stateJob) start(ctx context.Context) (err error) {
	j.kill()
	if j.engine, _, err = j.lab.engine(j.side); err == nil {
		_, err = j.engine.start(ctx, j.job)
	}
	return err
}

// kill ends the side's process as a crash would.
func (j *stateJob) kill() {
	p := j.lab.engines[j.side]
	if p == nil || p.ended {
		return
	}
	if p == j.engine {
		j.peak = max(j.peak, processFigure(p.cmd, "status", "VmHWM")/1024)
	}
	p.kill()
}

func (j *stateJob) note(title, unit string, value float64) {
	j.report.add(j.work, title, unit, j.side, value)
	fmt.Fprintf(os.Stderr, "%-9s %-9s %9.0f %-3s %s\n", j.work.name, j.side, value, unit, title)
}

// bid feeds bids, deletes them once they are read, and returns the engine's time. For meanwhile, see feed.
func (j *stateJob) bid(ctx context.Context, bidders iter.Seq[int], meanwhile func() error) (time.Duration, error) {
	j.work.event = j.crowd.bid
	spent, err := j.feed(ctx, bidders, meanwhile)
	if err != nil {
		return 0, err
	}
	j.brokerTime += spent.broker
	return spent.engine, j.dropInput(ctx)
}

// dropInput deletes the events that the engine has committed.
func (j *stateJob) dropInput(ctx context.Context) error {
	read, err := j.broker.admin.FetchOffsets(ctx, j.id)
	if err == nil {
		_, err = j.broker.admin.DeleteRecords(ctx, read.Offsets())
	}
	return err
}

// fill lets each bidder of a range bid once.
func (j *stateJob) fill(ctx context.Context, first, end int) (sum time.Duration, err error) {
	for ; first < end && err == nil; first += chunk {
		var cpu time.Duration
		cpu, err = j.bid(ctx, between(first, min(first+chunk, end)), nil)
		sum += cpu
	}
	return sum, err
}

// closeWindow moves the time of every partition to a later day, and waits for all results.
func (j *stateJob) closeWindow(ctx context.Context, meanwhile func() error) (time.Duration, error) {
	j.crowd.later = 2 * 24 * time.Hour.Milliseconds()
	j.results = int64(j.lab.keys)
	return j.bid(ctx, between(0, closers), meanwhile)
}

// spill measures the cost of an event as more and more of its keys are on disk.
func (j *stateJob) spill(ctx context.Context) error {
	keys := j.lab.keys
	j.crowd = newCrowd(keys)
	if _, err := j.fill(ctx, 0, keys/2); err != nil {
		return err
	}
	for i, s := range []struct {
		title  string
		events int
		run    func() (time.Duration, error)
	}{
		{"every key is new", keys - keys/2, func() (time.Duration, error) { return j.fill(ctx, keys/2, keys) }},
		{"every row is cold", keys / 4, func() (time.Duration, error) { return j.fill(ctx, 0, keys/4) }},
		{"", 0, func() (time.Duration, error) {
			return j.bid(ctx, j.crowd.mostlyHot(keys/10), func() error { return j.lookUp(ctx) })
		}},
		{"one row in ten is cold", keys, func() (time.Duration, error) { return j.bid(ctx, j.crowd.mostlyHot(keys), nil) }},
		{"", 0, func() (time.Duration, error) { return 0, j.restarts(ctx) }},
		{"closing the window, per key", keys, func() (time.Duration, error) { return j.closeWindow(ctx, nil) }},
	} {
		if _, err := j.engine.ask(ctx, "measure", fmt.Sprint(".", i)); err != nil {
			return err
		}
		j.brokerTime = 0
		cpu, err := s.run()
		if err != nil {
			return err
		}
		if s.events > 0 {
			j.note(s.title, nsPerEvent, float64(cpu)/float64(s.events))
			j.report.add(j.work, s.title, nsPerEvent, brokerOf(j.side), float64(j.brokerTime)/float64(s.events))
		}
	}
	if _, err := j.engine.ask(ctx, "stop"); err != nil {
		return err
	}
	return j.checkCrowd(ctx)
}

// restarts measures a restart after a clean stop, and one that has nothing but the changelog.
func (j *stateJob) restarts(ctx context.Context) error {
	if j.side != millrace {
		return nil
	}
	took, _, err := j.restart(ctx, func() error { return nil })
	if err != nil {
		return err
	}
	j.note("restart after a clean stop", milliseconds, float64(took)/float64(time.Millisecond))
	ends, err := j.broker.admin.ListEndOffsets(ctx, j.id+".changelog")
	if err = cmp.Or(err, ends.Error()); err != nil {
		return err
	}
	records := int64(0)
	ends.Each(func(end kadm.ListedOffset) { records += end.Offset })
	_, cpu, err := j.restart(ctx, func() error { return os.RemoveAll(filepath.Join(j.dir, "data")) })
	if err == nil {
		j.note("restore from nothing, per record", nsPerEvent, float64(cpu)/float64(records))
	}
	return err
}

// restart stops the job cleanly and starts it in a new process. It returns what that needs to commit a bid.
func (j *stateJob) restart(ctx context.Context, meanwhile func() error) (took, cpu time.Duration, err error) {
	if _, err := j.engine.ask(ctx, "stop"); err != nil {
		return 0, 0, err
	}
	client, err := j.broker.client()
	if err != nil {
		return 0, 0, err
	}
	defer client.Close()
	bid, _, _ := j.crowd.bid(nil, 0)
	sent, err := client.ProduceSync(ctx, &kgo.Record{Topic: j.id + "-bid", Value: bid}).First()
	if err = cmp.Or(err, meanwhile()); err != nil {
		return 0, 0, err
	}
	j.kill()
	began := time.Now()
	for err = j.start(ctx); err == nil; time.Sleep(pollEvery / 10) {
		read, _ := j.broker.admin.FetchOffsets(ctx, j.id) // the next may succeed
		cpu, err = j.engine.ask(ctx, "time")
		if at, _ := read.Lookup(sent.Topic, sent.Partition); at.At > sent.Offset {
			break
		}
	}
	return time.Since(began), cpu, err
}

// crash kills the engine while its state grows, and again when half of the results are written.
func (j *stateJob) crash(ctx context.Context) error {
	keys, began := j.lab.keys, time.Now()
	j.crowd = newCrowd(keys)
	last := keys - min(keys/2, chunk)
	killAt := func(due func(progress) bool) func() error {
		return func() error {
			ends, err := j.broker.admin.ListEndOffsets(ctx, j.id+"-bid")
			for ; err == nil; time.Sleep(pollEvery) {
				if p, failed := j.progress(ctx, ends); failed == nil && due(p) {
					return j.start(ctx)
				}
				_, err = j.engine.ask(ctx, "time")
			}
			return err
		}
	}
	if _, err := j.fill(ctx, 0, last); err != nil {
		return err
	}
	if _, err := j.bid(ctx, between(last, keys), killAt(func(p progress) bool { return p.unread <= int64(keys-last)/2 })); err != nil {
		return err
	}
	if _, err := j.bid(ctx, j.crowd.mostlyHot(min(keys, chunk)), nil); err != nil {
		return err
	}
	if _, err := j.closeWindow(ctx, killAt(func(p progress) bool { return p.written >= int64(keys/2) })); err != nil {
		return err
	}
	j.note("with two crashes, elapsed per key", nsPerEvent, float64(time.Since(began))/float64(keys))
	return j.checkCrowd(ctx)
}
