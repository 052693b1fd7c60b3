package monitor

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/program/gocall"
)

const (
	// StuckAfter is how long one call of a program's code may last before it is reported.
	StuckAfter = 30 * time.Second
	// watchEvery is how often a watchdog checks its goroutine.
	watchEvery = 2 * time.Second
	// stuckCounter is the node's counter that grows while its code is stuck.
	stuckCounter = "stuck_seconds"
)

// Activity is what a goroutine is busy with. Since distinguishes one call of the node from the next.
type Activity struct {
	Node  *dsl.Node // nil if the goroutine waits, or the node has no code of the program
	Since time.Duration
}

// Watchdog reports a goroutine whose call of a program's code does not return.
//
// A limit on an epoch or a batch would blame code that is only slow. So the code is stuck only if, for StuckAfter,
//
//  1. the goroutine has kept its Activity,
//  2. it has begun no further call, and
//  3. its stack then ends in the program's code.
type Watchdog struct {
	*gocall.Watch
	progress *Progress
	activity func() Activity

	mu       sync.Mutex
	timer    *time.Timer // nil after Stop
	last     Activity
	calls    int64
	moved    time.Time // when last or calls was seen to change
	examined time.Time // when the stack was last read; initially equal to moved
	reported bool
}

// Watch watches the calling goroutine until Stop. See gocall.NewWatch for ctx. Any goroutine can call activity.
func (p *Progress) Watch(ctx context.Context, activity func() Activity) *Watchdog {
	d := &Watchdog{Watch: gocall.NewWatch(ctx), progress: p, activity: activity, moved: time.Now()}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timer = time.AfterFunc(watchEvery, d.check)
	p.watchdogs.add(d)
	return d
}

// Stop ends the watch. If the code was reported as stuck, Stop also ends that report.
func (d *Watchdog) Stop() {
	d.Close()
	d.progress.watchdogs.remove(d)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timer.Stop()
	d.timer = nil
	d.endReport()
}

func (d *Watchdog) check() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer == nil {
		return
	}
	d.timer.Reset(watchEvery)
	switch {
	case !d.inSameCall():
	case d.reported:
		d.progress.Context(d.last.Node).Counter(stuckCounter).Add(int64(watchEvery / time.Second))
	case time.Since(d.examined) >= StuckAfter:
		d.examined = time.Now()
		d.report()
	}
}

// inSameCall reports whether the goroutine is in the same call of a node as at the last check. If not, it records the
// new activity.
func (d *Watchdog) inSameCall() bool {
	now, calls := d.activity(), d.Calls()
	if now.Node != nil && now == d.last && calls == d.calls {
		return true
	}
	d.endReport()
	d.last, d.calls = now, calls
	d.moved = time.Now()
	d.examined = d.moved
	return false
}

func (d *Watchdog) report() {
	p, n := d.progress, d.last.Node
	stack := d.Stack()
	if stack == "" {
		return
	}
	d.reported = true
	p.Life.setOutage(outageKey{node: n, stuck: d}, fmt.Sprintf("%s %s has made no progress for %v or more, in %s", n.Kind, n.Name, StuckAfter, stack))
	p.Context(n).Counter(stuckCounter).Add(int64(StuckAfter / time.Second))
	p.logger.Warn("the program's code makes no progress; give its calls a time limit", n.Kind.String(), n.Name, "for", StuckAfter, "in", stack)
}

func (d *Watchdog) endReport() {
	if !d.reported {
		return
	}
	d.reported = false
	p, n := d.progress, d.last.Node
	p.Life.setOutage(outageKey{node: n, stuck: d}, "")
	p.logger.Warn("the program's code has returned", n.Kind.String(), n.Name, "after", time.Since(d.moved).Round(time.Second))
}

// Stuck returns an error that names a call of the program's code which has lasted longer than the limit for its node, or nil.
func (w *worker) Stuck(limit func(*dsl.Node) time.Duration) error {
	for _, d := range w.watchdogs.list() {
		if err := d.exceeds(limit); err != nil {
			return err
		}
	}
	return nil
}

func (d *Watchdog) exceeds(limit func(*dsl.Node) time.Duration) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer == nil || !d.inSameCall() || time.Since(d.moved) < limit(d.last.Node) {
		return nil
	}
	if n, stack := d.last.Node, d.Stack(); stack != "" {
		return fmt.Errorf("%s %s has made no progress for %v, in %s", n.Kind, n.Name, time.Since(d.moved).Round(time.Second), stack)
	}
	return nil
}

// watchdogSet holds the watchdogs that have not stopped.
type watchdogSet struct {
	mu  sync.Mutex
	all []*Watchdog
}

func (s *watchdogSet) add(d *Watchdog) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, d)
}

func (s *watchdogSet) remove(d *Watchdog) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(other *Watchdog) bool { return other == d })
}

func (s *watchdogSet) list() []*Watchdog {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.all)
}
