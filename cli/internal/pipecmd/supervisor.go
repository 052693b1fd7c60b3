package pipecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/wait"
)

// supervisor keeps the pipelines of a run in step with their files. One file is the case of a folder
// that starts nothing again after a failure, because its process ends instead.
//
// Invariants:
//  1. A pipeline's name has at most one job, and a job starts after the one before it has stopped and committed.
//  2. Only a version that passes its checks replaces the one before it.
//  3. A job stops for no other job's sake.
//  4. Only the goroutine of run changes jobs, and it finishes one reload before it begins the next.
type supervisor struct {
	*runner
	files   *fileSet
	hangups <-chan os.Signal

	refusals sync.Map                   // by pipeline with a refusal in the log: whether that is from the last reload or later
	latest   atomic.Pointer[[]*version] // the files as they were last read

	jobs     []*job
	rejected int         // files that the last reload has refused and that have no job
	changed  wait.Signal // a job has changed its phase
	waiting  bool        // the user has been told that nothing runs
}

func newSupervisor(r *runner, files *fileSet, hangups <-chan os.Signal) *supervisor {
	return &supervisor{runner: r, files: files, hangups: hangups, changed: wait.NewSignal()}
}

// run runs the files first, and their later versions, until ctx ends or nothing is left to do.
func (s *supervisor) run(ctx context.Context, first []*version) error {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	saved := wait.NewSignal()
	watching.Go(func() { s.memory.Run(ctx) })
	watching.Go(func() {
		for s.files.saves != nil && s.files.saves.Wait(ctx) {
			saved.Notify()
		}
	})
	if s.flags.folder {
		s.printLink()
	}
	s.apply(ctx, first, restartFailed)
	s.flags.state.Drop = nil // the user agreed to lose the state of these versions, not of all later ones
	for ctx.Err() == nil && !s.over() {
		select {
		case <-s.hangups:
			if s.term.HungUp() { // the signal's first meaning
				cancel()
			}
			s.reload(ctx, restartEnded)
		case <-saved:
			if s.flags.folder {
				s.reload(ctx, restartFailed)
			} else {
				s.reload(ctx, restartAll)
			}
		case <-s.changed:
		case <-ctx.Done():
		}
	}
	stopped := ctx.Err() != nil
	cancel()
	watching.Wait()
	for _, j := range s.jobs {
		<-j.done
	}
	return s.result(stopped)
}

// over reports whether the run has nothing left to wait for. If only --keep-open keeps it, it tells the user.
func (s *supervisor) over() bool {
	f := s.flags
	if slices.ContainsFunc(s.jobs, (*job).keepsRunAlive) {
		s.waiting = false
		return false
	}
	var text string
	var attrs []any
	switch {
	case f.folder && !f.keepOpen && len(s.jobs)+s.rejected > 0:
		return true
	case f.watch:
		text = "waiting for a change to " + s.files.path + "; Ctrl-C quits"
	case f.folder:
		text = "no pipeline of " + s.files.path + " runs; waiting for SIGHUP, or Ctrl-C"
	default:
		v, _, last := s.jobs[0].look()
		if !f.keepOpen || !s.jobs[0].everOpened.Load() {
			return true
		}
		text = v.name + " has ended; staying open until Ctrl-C"
		if last.err != nil {
			text = v.name + " has failed; staying open until Ctrl-C"
		}
	}
	if !f.folder {
		attrs = []any{"pipeline", s.jobs[0].version().name}
	}
	if !s.waiting {
		s.term.Notify("waiting", text, attrs...)
	}
	s.waiting = true
	return false
}

// result returns the error of a run whose jobs are done. A folder that was stopped by a signal has one only if
// some pipeline could not stop cleanly: the other failures were reported when they happened.
func (s *supervisor) result(stopped bool) error {
	var failed []string
	for _, j := range s.jobs {
		v, phase, last := j.look()
		if !s.flags.folder {
			return last.err
		}
		if last.err != nil && (!stopped || phase == running) {
			failed = append(failed, v.name)
		}
	}
	slices.Sort(failed)
	var errs []error
	if len(failed) > 0 {
		errs = append(errs, fmt.Errorf("%s failed: %s", term.Plural(len(failed), "pipeline has", "pipelines have"), strings.Join(failed, ", ")))
	}
	switch {
	case stopped || s.rejected == 0:
	case len(s.jobs) == 0:
		return term.Usagef("no file in %s is valid, so nothing runs", s.files.path)
	default:
		errs = append(errs, fmt.Errorf("%s refused", term.Plural(s.rejected, "file was", "files were")))
	}
	return errors.Join(errs...)
}

// outcomes returns the latest outcome of each job whose pipeline was ever opened.
func (s *supervisor) outcomes() (all []outcome) {
	for _, j := range s.jobs {
		_, _, last := j.look()
		if j.everOpened.Load() {
			all = append(all, last)
		}
	}
	return all
}

// conceal hides the secrets of the files and of all that runs.
func (s *supervisor) conceal(files []*version) {
	all := slices.Clone(files)
	for _, j := range s.jobs {
		all = append(all, j.version(), j.fallback)
	}
	all = slices.DeleteFunc(all, func(v *version) bool { return v == nil || v.graph == nil })
	s.term.Conceal(func(text string) string {
		for _, v := range all {
			text = v.graph.Hide(text)
		}
		return text
	})
}
