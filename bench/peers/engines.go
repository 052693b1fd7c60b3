package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/bench/internal/events"
	"github.com/millrace/millrace/internal/testkit/nexmark"
)

// A stage is a range of events, and then a few that are much later. Those move the watermark of
// every partition past the range, so that all its windows close.
type stage struct{ first, rows int }

const (
	closers = 8 * nexmark.Cycle
	// warmUpRows is enough for a JVM to compile a job's code.
	warmUpRows = 500_000
	// pause is longer than any window, and a multiple of each.
	pause = 200 * events.PerSecond
)

func (s stage) firstCloser() int { return s.first + (s.rows/pause+2)*pause }

// events returns the number of each event.
func (s stage) events() iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := range s.rows + closers {
			n := s.first + i
			if i >= s.rows {
				n = s.firstCloser() + i - s.rows
			}
			if !yield(n) {
				return
			}
		}
	}
}

// stages returns the input of a job: the warm-up, and the events that are measured. Flink generates
// code for each job, which the JVM then has to compile, so the warm-up must be part of the job.
func stages(rows int) (warmUp, measured stage) {
	warmUp = stage{0, min(rows/2, warmUpRows)}
	return warmUp, stage{warmUp.firstCloser() + pause, rows}
}

// A trial is one side's run of a work.
type trial struct {
	side    string
	results *rows // nil if nobody looks at them
	engine  *process
	cost    cost // of the measured events
	epochs  int  // that wrote their results
	err     error

	latency     time.Duration // the median, if the work is timed
	storedBytes int64         // of the results, if they are compressed
	remark      string        // what a reader of the figures must know
}

// A cost is the processor time of an engine and of its broker, the time on the wall clock, and the bytes that both write to files.
type cost struct {
	engine, broker, wall     time.Duration
	engineBytes, brokerBytes float64
}

func (c cost) minus(d cost) cost {
	return cost{c.engine - d.engine, c.broker - d.broker, c.wall - d.wall, c.engineBytes - d.engineBytes, c.brokerBytes - d.brokerBytes}
}

// A checker compares the results of a work's trials with those of the first that has succeeded.
type checker struct{ first *rows }

// add returns why a trial does not count, or nil.
func (c *checker) add(t *trial) error {
	err := t.err
	if err == nil && t.results != nil {
		err = t.results.finish()
	}
	if err == nil && c.first != nil {
		err = t.results.compare(c.first)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", t.side, err)
	}
	c.first = cmp.Or(c.first, t.results)
	return nil
}

// measureEngines gives each side a backlog, and compares the results.
func measureEngines(ctx context.Context, l *lab, w work, r *report) error {
	_, measured := stages(w.rows)
	var streaming, batch []*trial
	for _, side := range w.sides {
		t := &trial{side: side}
		if !w.alone {
			t.results = newRows(side, events.TimeMs(measured.firstCloser()))
		}
		if side == duckdb {
			batch = append(batch, t)
		} else {
			streaming = append(streaming, t)
		}
	}
	l.endMillrace()
	var errs []error
	var check checker
	for _, trials := range [][]*trial{streaming, batch} {
		l.runAll(ctx, w, trials)
		for _, t := range trials {
			if err := check.add(t); err != nil {
				errs = append(errs, err)
				continue
			}
			l.note(r, w, t)
		}
	}
	return errors.Join(errs...)
}

// note adds a trial's cost to the report, and prints it.
func (l *lab) note(r *report, w work, t *trial) {
	engine, broker := float64(t.cost.engine)/float64(w.rows), float64(t.cost.broker)/float64(w.rows)
	r.add(w, w.title(), nsPerEvent, t.side, engine)
	r.add(w, w.title(), nsPerEvent, brokerOf(t.side), broker)
	fmt.Fprintf(os.Stderr, "%-9s %-9s %7.0f + %5.0f ns/event %8d rows in %.1f s\n",
		w.name, t.side, engine, broker, cmp.Or(t.results, new(rows)).total, t.cost.wall.Seconds())
}

// run is runAll for one trial.
func (l *lab) run(ctx context.Context, w work, t *trial) error {
	l.runAll(ctx, w, []*trial{t})
	return t.err
}

// runAll runs the trials of a work, and sets their costs and results, or their errors.
func (l *lab) runAll(ctx context.Context, w work, trials []*trial) {
	engine := l.engine
	if w.instances == 2 {
		engine = l.pair
	}
	once := func(w work, trials []*trial) {
		ctx, cancel := context.WithTimeout(ctx, l.timeout*time.Duration(len(trials)))
		defer cancel()
		if len(trials) == 1 && trials[0].side == duckdb {
			trials[0].try(func() error { return l.batch(ctx, w, trials[0]) })
		} else {
			l.stream(ctx, w, trials)
		}
	}
	var cold, rehearsals []*trial // a peer's new process first runs a job that does not count
	for _, t := range trials {
		var started bool
		t.engine, started, t.err = engine(t.side)
		if started && !isMillrace(t.side) {
			cold = append(cold, t)
			rehearsals = append(rehearsals, &trial{side: t.side, engine: t.engine, err: t.err})
		}
	}
	short := w
	short.rows = min(w.rows, 2*warmUpRows)
	once(short, rehearsals)
	for i, t := range cold {
		t.err = rehearsals[i].err
	}
	once(w, trials)
}

// try runs a step, unless an earlier one has failed. A failure ends the engine.
func (t *trial) try(step func() error) {
	if t.err != nil {
		return
	}
	if t.err = step(); t.err != nil {
		t.engine.kill()
	}
}

// batch has DuckDB process each stage as a file.
func (l *lab) batch(ctx context.Context, w work, t *trial) error {
	j := l.newJob(w.name, "")
	defer os.RemoveAll(j.dir)
	if err := writeFiles(j.dir, map[string][]byte{w.name + ".duckdb.sql": []byte(w.file(".duckdb.sql"))}); err != nil {
		return err
	}
	warmUp, measured := stages(w.rows)
	for _, s := range []stage{warmUp, measured} {
		if _, err := writeEvents(filepath.Join(j.dir, "events.json"), w, s); err != nil {
			return err
		}
		before, err := t.engine.ask(ctx, "measure")
		if err != nil {
			return err
		}
		after, err := t.engine.start(ctx, j)
		if err != nil || t.results == nil {
			return err
		}
		t.cost.engine = after - before
		results, err := os.ReadFile(filepath.Join(j.dir, "results.json"))
		if err != nil {
			return err
		}
		for line := range bytes.Lines(results) {
			t.results.add(nil, line)
		}
	}
	return nil
}

// writeEvents writes a file of the events that a work reads, and returns their number. A work without a pipeline reads all.
func writeEvents(path string, w work, s stage) (n int, err error) {
	f, err := os.Create(path)
	if err != nil {
		return 0, err
	}
	out, topics := bufio.NewWriterSize(f, 1<<20), choice(w.inputs())
	for i := range s.events() {
		if text, topic, _ := w.event(out.AvailableBuffer(), i); topics.has(topic) {
			_, _ = out.Write(append(text, '\n')) // Flush returns the error
			n++
		}
	}
	return n, errors.Join(out.Flush(), f.Close())
}
