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
	"github.com/millrace/millrace/internal/nexmark"
)

// A stage is a range of events, and then a few that are much later. Those move the watermark of
// every partition past the range, so that all its windows close.
type stage struct{ first, rows int }

const (
	closers = 8 * nexmark.Cycle
	// pause is longer than any window, and a multiple of each.
	pause = 200 * events.PerSecond
)

func (s stage) firstCloser() int { return s.first + (s.rows/pause+2)*pause }

// events returns the number of each event.
func (s stage) events() iter.Seq[int] { return s.piece(0, 1) }

// piece returns the events in the k-th of several equal pieces.
func (s stage) piece(k, pieces int) iter.Seq[int] {
	return func(yield func(int) bool) {
		all := s.rows + closers
		for i := range between(all*k/pieces, all*(k+1)/pieces) {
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
	warmUp = stage{0, rows / 2}
	return warmUp, stage{warmUp.firstCloser() + pause, rows}
}

// A trial is one side's run of a work.
type trial struct {
	side    string
	results *rows // nil if nobody looks at them
	engine  *process
	cost    cost // of the measured events
	epochs  int  // that wrote their results
}

// A cost is the processor time of an engine and of its broker, and the time on the wall clock.
type cost struct{ engine, broker, wall time.Duration }

// measureEngines runs a work on each side, and compares the results with those of the first.
func measureEngines(ctx context.Context, l *lab, w work, r *report) error {
	_, measured := stages(l.rows)
	var groups [][]*trial
	for _, side := range w.sides {
		t := &trial{side: side, results: newRows(side, events.TimeMs(measured.firstCloser()))}
		if side == otherRevision || side == inSQL { // the closer in time, the better a pair
			groups[0] = append(groups[0], t)
		} else {
			groups = append(groups, []*trial{t})
		}
	}
	var errs []error
	var first *rows
	for _, group := range groups {
		failed := l.run(ctx, w, group...)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		for _, t := range group {
			err := failed
			if err == nil && !w.alone {
				err = t.results.finish()
			}
			if err == nil && !w.alone && first != nil {
				err = t.results.compare(first)
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", t.side, err))
				continue
			}
			first = cmp.Or(first, t.results)
			l.note(r, w, t)
		}
	}
	return errors.Join(errs...)
}

// note adds a trial's cost to the report, and prints it.
func (l *lab) note(r *report, w work, t *trial) {
	engine, broker := float64(t.cost.engine)/float64(l.rows), float64(t.cost.broker)/float64(l.rows)
	r.add(w, w.title(), nsPerEvent, t.side, engine)
	r.add(w, w.title(), nsPerEvent, brokerOf(t.side), broker)
	fmt.Fprintf(os.Stderr, "%-9s %-9s %7.0f + %5.0f ns/event %8d rows\n", w.name, t.side, engine, broker, t.results.total)
}

// run runs the trials of a work in turns, and sets their costs and results.
func (l *lab) run(ctx context.Context, w work, trials ...*trial) (err error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	engine, once := l.engine, l.stream
	if w.instances == 2 {
		engine = l.pair
	}
	if trials[0].side == duckdb {
		once = l.batch
	}
	for _, t := range trials {
		var cold bool
		if t.engine, cold, err = engine(t.side); err != nil {
			return err
		}
		defer func() {
			if err != nil {
				t.engine.kill()
			}
		}()
		if cold && !isMillrace(t.side) { // a peer's new process first runs a job that does not count
			if err := once(ctx, w, &trial{side: t.side, engine: t.engine}); err != nil {
				return err
			}
		}
	}
	return once(ctx, w, trials...)
}

// batch has DuckDB process each stage as a file, for the only trial.
func (l *lab) batch(ctx context.Context, w work, trials ...*trial) error {
	t, j := trials[0], l.newJob(w.name, "")
	defer os.RemoveAll(j.dir)
	if err := writeFiles(j.dir, map[string][]byte{w.name + ".duckdb.sql": []byte(w.file(".duckdb.sql"))}); err != nil {
		return err
	}
	warmUp, measured := stages(l.rows)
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
