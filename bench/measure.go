package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/pprof"
	"slices"
	"syscall"
	"time"
)

// side is one way to do a scenario's work.
type side struct {
	name   string
	events int
	// run does the measured work once. The optional prepare and check run unmeasured, before and after.
	prepare func() error
	run     func() error
	check   func() error
	// profile marks the scenario's subject, which -cpuprofile and -against measure.
	profile bool
	// cost returns the measured process's usage so far. nil means this process.
	cost func() (cpu time.Duration, allocs uint64, err error)
}

// compare runs the sides alternately, pairs times after one warm-up round. The last side is the
// baseline for the ratios.
func (b *fixture) compare(sides ...side) error {
	if b.twin != nil {
		return b.compareBuilds(sides)
	}
	lines := make([]*result, len(sides))
	for i, s := range sides {
		lines[i] = &result{Scenario: b.scenario, Side: s.name, Events: s.events}
	}
	for try := range b.pairs + 1 {
		for i, s := range sides {
			got, err := b.sample(s, try)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			if try > 0 {
				lines[i].add(got)
			}
		}
	}
	base := lines[len(lines)-1]
	for _, l := range lines[:len(lines)-1] {
		l.relate(base)
	}
	b.report.Results = append(b.report.Results, lines...)
	return nil
}

// compareBuilds runs each side alternately here and in the twin. If one side is the subject, the
// others are only its baselines and are left out.
func (b *fixture) compareBuilds(sides []side) error {
	if i := slices.IndexFunc(sides, func(s side) bool { return s.profile }); i >= 0 {
		sides = sides[i : i+1]
	}
	for _, s := range sides {
		mine := &result{Scenario: b.scenario, Side: s.name, Events: s.events}
		theirs := &result{Scenario: b.scenario, Side: otherBuild, Events: s.events}
		for try := range b.pairs + 1 {
			got, err := b.sample(s, try)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			other := turn{CPU: got.cpu, Wall: got.wall, Allocs: got.allocs, Output: b.written}
			if err := b.twin.swap(other, &other); err != nil {
				return err
			}
			if other.Output != b.written {
				return fmt.Errorf("%s: the builds wrote different rows: %d here, %d in %s", s.name, b.written.Rows, other.Output.Rows, otherBuild)
			}
			if try > 0 {
				mine.add(got)
				theirs.add(sample{other.CPU, other.Wall, other.Allocs})
			}
		}
		mine.relate(theirs)
		b.report.Results = append(b.report.Results, mine, theirs)
	}
	return nil
}

// turn is a sample as twins exchange it.
type turn struct {
	CPU, Wall time.Duration
	Allocs    uint64
	Output    fingerprint
}

func (r *result) relate(base *result) {
	r.Base = base.Side
	for try, ns := range r.NsPerEv {
		r.Ratio = append(r.Ratio, base.NsPerEv[try]/ns)
	}
}

func (r *result) add(s sample) {
	n := float64(r.Events)
	r.NsPerEv = append(r.NsPerEv, float64(s.cpu)/n)
	r.WallNs = append(r.WallNs, float64(s.wall)/n)
	r.Allocs = append(r.Allocs, float64(s.allocs)/n)
}

// sample runs a side once.
func (b *fixture) sample(s side, try int) (got sample, err error) {
	run := s.run
	if b.cpuProfile != "" && s.profile && s.cost == nil && try > 0 {
		run = func() error { return profiled(fmt.Sprintf("%s.%s.%d", b.cpuProfile, b.scenario, try), s.run) }
	}
	if s.prepare != nil {
		if err := s.prepare(); err != nil {
			return got, err
		}
	}
	if s.cost != nil {
		got, err = s.measureElsewhere()
	} else {
		got, err = measure(run)
	}
	if err != nil || s.check == nil {
		return got, err
	}
	return got, s.check()
}

// profiled runs do and writes its CPU profile to file.
func profiled(file string, do func() error) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return errors.Join(err, f.Close())
	}
	err = do()
	pprof.StopCPUProfile()
	return errors.Join(err, f.Close())
}

// sample is the cost of one run.
type sample struct {
	cpu    time.Duration
	wall   time.Duration
	allocs uint64
}

// measure returns the cost of do, including its garbage collection but not that of earlier runs.
func measure(do func() error) (sample, error) {
	runtime.GC()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	cpu, began := cpuTime(), time.Now()
	err := do()
	s := sample{cpu: cpuTime() - cpu, wall: time.Since(began)}
	runtime.ReadMemStats(&after)
	s.allocs = after.Mallocs - before.Mallocs
	return s, err
}

// measureElsewhere is like measure for the cost of another process.
func (s side) measureElsewhere() (sample, error) {
	cpu, allocs, err := s.cost()
	if err != nil {
		return sample{}, err
	}
	began := time.Now()
	if err := s.run(); err != nil {
		return sample{}, err
	}
	wall := time.Since(began)
	cpuAfter, allocsAfter, err := s.cost()
	return sample{cpu: cpuAfter - cpu, wall: wall, allocs: allocsAfter - allocs}, err
}

// cpuTime returns the process's user and system time so far.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err) // cannot fail for RUSAGE_SELF
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
