package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// sampleRows is the size of the run that measures what starting, planning and stopping cost.
const sampleRows = 200

// notableRatio takes the place of a limit in deciding whether to repeat a trial, which could be among the worst.
const notableRatio = 8

// What a trial compares Millrace with.
const (
	duckDB       = "DuckDB"
	floor        = "floor"
	otherBuild   = "other"
	shortHistory = "a tenth"
)

// A side does a trial's work over so many rows.
type side func(ctx context.Context, l *lab, with program, rows int) outcome

// An outcome is what a run took and gave.
type outcome struct {
	processor time.Duration
	result    func() []byte // JSON Lines; it may run further commands
}

func printed(processor time.Duration, lines []byte) outcome {
	return outcome{processor, func() []byte { return lines }}
}

// A trial is one line of the report.
type trial struct {
	name, versus string
	ours, peer   side
	// These are what ours runs. A trial without ours runs its pipeline behind a history, and peer, if any, gives the result.
	pipeline pipeline
	prompt   string

	divide  float64 // its rows are those of -rows over this
	growth  bool    // ours also runs on a quarter of the rows
	needsGo bool    // only a build of this command can run it
	within  float64 // the relative error that a result may have
	limit   float64 // of ours over the peer; 0 for none
	slackNs float64 // a smaller difference is never a miss
}

// A figure is the processor time of a row in nanoseconds.
type figure struct {
	ours, peer float64
	growth     float64 // ours over that on a quarter of the rows; 0 if not measured
}

// exceeds reports whether a figure is beyond a share of the trial's slack, and beyond that share of a ratio.
func (t trial) exceeds(f figure, ratio, share float64) bool {
	return f.ours > share*ratio*f.peer && (t.slackNs == 0 || f.ours-f.peer > share*t.slackNs)
}

// measureAll shares the backlogs among the labs. The histories follow in one of them.
func measureAll(ctx context.Context, labs []*lab, trials []trial, r *report) {
	first := labs[0]
	backlogs := make(chan trial, len(trials))
	var together, alone []trial
	for _, t := range trials {
		switch {
		case t.needsGo && !(first.ours.isSweep && (t.versus != otherBuild || first.other.isSweep)):
			r.skip(t, "it needs a revision, not a program")
		case t.ours != nil:
			backlogs <- t
		case t.versus == otherBuild: // which may need all processors
			alone = append(alone, t)
		default:
			together = append(together, t)
		}
	}
	close(backlogs)
	var running sync.WaitGroup
	for _, l := range labs {
		running.Go(func() {
			for t := range backlogs {
				if ctx.Err() == nil {
					f := l.measure(ctx, t)
					r.add(t, f, l.finish(ctx))
				}
			}
		})
	}
	running.Wait()
	for some := range slices.Chunk(together, trialsAtOnce) {
		alone = append(alone, first.measureHistories(ctx, some, r)...)
	}
	for _, t := range alone {
		first.measureHistories(ctx, []trial{t}, r)
	}
}

// measure times both sides in turns, and compares their results at each size. Disturbances only add time, so the
// fastest run counts. Only short trials near or beyond their limit run again, since noise decides nothing about the others.
func (l *lab) measure(ctx context.Context, t trial) (f figure) {
	rows, peerProgram := int(float64(l.rows)/t.divide), l.ours
	if t.versus == otherBuild {
		peerProgram = l.other
	}
	base := sampleRows
	ours, peer := fastest{}, fastest{}
	for run := range l.repeat {
		for _, n := range []int{base, rows} {
			got, want := t.ours(ctx, l, l.ours, n), t.peer(ctx, l, peerProgram, n)
			ours.add(n, got)
			peer.add(n, want)
			if run == 0 && l.err == nil {
				l.compare(t, n, got, want)
			}
		}
		f.ours, f.peer = ours.perRow(base, rows), peer.perRow(base, rows)
		if t.growth {
			ours.add(rows/4, t.ours(ctx, l, l.ours, rows/4))
			f.growth = f.ours / ours.perRow(base, rows/4)
		}
		if l.err != nil || ours[rows] > time.Second || !t.exceeds(f, cmp.Or(t.limit, notableRatio), 0.75) {
			break
		}
		if base == sampleRows && t.slackNs > 0 && f.ours-f.peer < 3*t.slackNs {
			base, rows = rows, 4*rows // the first use of memory, which the sample lacks, would decide so close a case
		}
	}
	return f
}

func (l *lab) compare(t trial, rows int, got, want outcome) {
	if err := sameRows(got.result(), want.result(), t.within); err != nil {
		l.fail(fmt.Errorf("the results of %d rows differ: %w", rows, err))
	}
}

// fastest has a side's least processor time for each number of rows.
type fastest map[int]time.Duration

func (f fastest) add(rows int, o outcome) {
	if f[rows] == 0 || o.processor < f[rows] {
		f[rows] = o.processor
	}
}

// perRow returns the nanoseconds of a row beyond the first base rows, and at least 1.
func (f fastest) perRow(base, rows int) float64 {
	return max(1, float64(f[rows]-f[base])/float64(rows-base))
}
