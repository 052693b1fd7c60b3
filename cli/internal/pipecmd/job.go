package pipecmd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/cli/internal/watch"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/wait"
)

// restartBackoff paces the restarts of a pipeline that fails.
var restartBackoff = wait.Backoff{First: time.Second, Max: time.Minute}

// settleTime is how long a pipeline must last for a failure to count as a new one, and not as one of its start.
const settleTime = time.Minute

// phase is what a job does.
type phase int

const (
	running phase = iota // also while it starts, stands by, is paused or stops
	delayed              // it has failed, and will start again
	resting              // it has finished, or failed in a way that no retry can mend
)

// job keeps one pipeline running, in a goroutine of its own.
type job struct {
	cancel     context.CancelFunc
	done       chan struct{}
	fallback   *version        // the version that ran until this one replaced it, or nil
	subjects   *watch.Subjects // nil unless the next version starts without them
	everOpened atomic.Bool

	mu      sync.Mutex
	current *version
	phase   phase
	last    outcome
}

// start runs a version until ctx ends or the job is stopped. If it fails to start, fallback runs instead, unless that is nil.
func (s *supervisor) start(ctx context.Context, v, fallback *version) *job {
	j := &job{done: make(chan struct{}), current: v, fallback: fallback}
	if s.fromScratch(v) && s.flags.node.Registry == nil {
		j.subjects = &watch.Subjects{}
	}
	ctx, j.cancel = context.WithCancel(ctx)
	go func() {
		defer close(j.done)
		s.keep(ctx, j)
	}()
	return j
}

// keep executes a job's pipeline again and again, as long as there is a reason to.
func (s *supervisor) keep(ctx context.Context, j *job) {
	v := j.version()
	fallback := j.fallback
	restarts := 0
	for ; ; fallback = nil {
		began := time.Now()
		last := s.execute(ctx, v, j.subjects)
		if s.flags.folder || fallback != nil || v.allowed.dropIgnored { // otherwise the flags of run are the remedy
			last.err = v.explainLoss(last.err)
		}
		j.everOpened.CompareAndSwap(false, last.opened)
		j.enter(v, running, last)
		settled := time.Since(began) > settleTime
		if settled {
			restarts = 0
		}
		switch {
		case ctx.Err() != nil:
			if last.err != nil && s.flags.folder {
				s.printFailure(v, last.err, "")
			}
			return
		case last.err != nil && fallback != nil && !last.started && !settled:
			s.refuse(ctx, v, last.err, fallback)
			v = fallback
		case last.err != nil && s.flags.folder && retryCanHelp(last.err) && !(last.started && s.savesNoState(v)): // each attempt would repeat its results
			delay := restartBackoff.Delay(restarts)
			s.fail(j, last, fmt.Sprintf("starting again in %v", delay))
			if !s.pause(ctx, j, delayed, func() bool { return wait.For(ctx, delay) == nil }) {
				return
			}
			restarts++
		default:
			if last.err != nil {
				s.fail(j, last, "it stays stopped until SIGHUP")
			}
			if !s.rest(ctx, j) {
				return
			}
		}
		j.enter(v, running, outcome{})
		s.changed.Notify()
	}
}

// pause puts a job into a phase until await returns, and returns its result.
func (s *supervisor) pause(ctx context.Context, j *job, p phase, await func() bool) bool {
	v, _, last := j.look()
	j.enter(v, p, last)
	s.changed.Notify()
	return await() && ctx.Err() == nil
}

// retryCanHelp reports whether a pipeline that has failed might get further as it is.
func retryCanHelp(err error) bool {
	return !errors.As(err, new(*engine.RowFailure)) && // it would meet the same row
		!errors.As(err, new(*engine.StateLossError)) && !errors.As(err, new(*engine.OffsetsMoved)) && !metEarlierResults(err) && // a person must decide
		!errors.Is(err, kerr.FencedInstanceID) // two processes would take the worker's name from each other without end
}

// fail reports a pipeline's failure, unless the process is about to end with it. next says what follows in a folder.
func (s *supervisor) fail(j *job, last outcome, next string) {
	if f := s.flags; f.folder || f.watch || f.keepOpen && j.everOpened.Load() {
		s.printFailure(j.version(), last.err, next)
	}
}

func (s *supervisor) printFailure(v *version, err error, next string) {
	if s.flags.folder && next != "" {
		err = fmt.Errorf("%s has failed (%s): %v", v.name, next, err)
	} else if s.flags.folder {
		err = fmt.Errorf("%s has failed: %v", v.name, err)
	}
	s.term.PrintError("failed", err, "pipeline", v.name)
}

// stop ends a job at a commit, and waits for that.
func (j *job) stop() {
	j.cancel()
	<-j.done
}

func (j *job) enter(v *version, p phase, last outcome) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.current = v
	j.phase = p
	j.last = last
}

func (j *job) look() (*version, phase, outcome) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.current, j.phase, j.last
}

func (j *job) version() *version {
	v, _, _ := j.look()
	return v
}

// keepsRunAlive reports whether the process must wait for the job. It does not wait to retry a bounded
// pipeline, so that a folder of batch jobs ends.
func (j *job) keepsRunAlive() bool {
	v, phase, _ := j.look()
	return phase == running || phase == delayed && !v.graph.Bounded()
}
