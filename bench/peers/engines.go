package main

import (
	"bufio"
	"bytes"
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
	warmUp = stage{0, rows / 2}
	return warmUp, stage{warmUp.firstCloser() + pause, rows}
}

// measureEngines runs a work on each side, and compares the results with those of the first.
func measureEngines(ctx context.Context, l *lab, w work, r *report) error {
	var errs []error
	var first *rows
	for _, side := range w.sides {
		began := time.Now()
		cpu, got, err := l.run(ctx, w, side)
		if err == nil && first != nil {
			err = got.compare(first)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", side, err))
			continue
		}
		if first == nil {
			first = got
		}
		ns := float64(cpu) / float64(l.rows)
		r.add(w, w.title(), nsPerEvent, side, ns)
		fmt.Fprintf(os.Stderr, "%-9s %-9s %7.0f ns/event %8d rows %5.1f s\n", w.name, side, ns, got.total, time.Since(began).Seconds())
	}
	return errors.Join(errs...)
}

// run returns the processor time that a side needs for the measured events, and all its results.
func (l *lab) run(ctx context.Context, w work, side string) (cpu time.Duration, got *rows, err error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	engine := l.engine
	if w.instances == 2 {
		engine = l.pair
	}
	p, cold, err := engine(side)
	if err != nil {
		return 0, nil, err
	}
	warmUp, measured := stages(l.rows)
	input := []stage{warmUp, measured}
	got = newRows(side, events.TimeMs(measured.firstCloser()))
	once := l.stream
	if side == duckdb {
		once = l.batch
	}
	if cold { // a new process first runs a job that does not count
		_, err = once(ctx, p, w, input, nil)
	}
	if err == nil {
		cpu, err = once(ctx, p, w, input, got)
	}
	if err != nil {
		p.kill()
		return 0, nil, err
	}
	if w.alone {
		return cpu, got, nil
	}
	return cpu, got, got.finish()
}

// batch has DuckDB process each stage as a file, and returns its time for the last.
func (l *lab) batch(ctx context.Context, p *process, w work, input []stage, got *rows) (cpu time.Duration, err error) {
	j := l.newJob(w.name, "")
	defer os.RemoveAll(j.dir)
	if err := writeFiles(j.dir, map[string][]byte{w.name + ".duckdb.sql": []byte(w.file(".duckdb.sql"))}); err != nil {
		return 0, err
	}
	for _, s := range input {
		if err := writeEvents(filepath.Join(j.dir, "events.json"), w.event, s); err != nil {
			return 0, err
		}
		before, err := p.ask(ctx, "measure")
		if err != nil {
			return 0, err
		}
		after, err := p.start(ctx, j)
		if err != nil || got == nil {
			return 0, err
		}
		cpu = after - before
		results, err := os.ReadFile(filepath.Join(j.dir, "results.json"))
		if err != nil {
			return 0, err
		}
		for line := range bytes.Lines(results) {
			got.add(nil, line)
		}
	}
	return cpu, nil
}

func writeEvents(path string, event generator, s stage) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	out := bufio.NewWriterSize(f, 1<<20)
	for i := range s.events() {
		text, _, _ := event(out.AvailableBuffer(), i)
		_, _ = out.Write(append(text, '\n')) // Flush returns the error
	}
	return errors.Join(out.Flush(), f.Close())
}
