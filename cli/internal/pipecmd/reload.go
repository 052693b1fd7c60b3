package pipecmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/cli/internal/watch"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/spec"
)

// step is what a reload does about one pipeline.
type step struct {
	old  *job     // nil if the file is new
	file *version // nil if it is gone

	next   *job // what runs afterwards
	effect effect
}

// effect is the result of a step, as a reload's last message counts it.
type effect string

const (
	started   effect = "started"
	replaced  effect = "replaced"
	removed   effect = "removed"
	refused   effect = "refused"
	unchanged effect = "unchanged"
)

// restart says which pipelines a reload starts again although their files are the same.
type restart int

const (
	restartFailed restart = iota
	restartEnded          // also those that have finished: they may have new input, or have been rewound
	restartAll
)

// reload reads the files again and applies them.
func (s *supervisor) reload(ctx context.Context, which restart) {
	if !watch.Paths(s.files.watched).Settle(ctx) {
		return
	}
	if s.files.stream {
		s.term.Warn("notice", "the pipeline came from a stream, which cannot be read again; nothing has changed")
		return
	}
	var paths []string
	for _, j := range s.jobs {
		paths = append(paths, j.version().path)
	}
	files, err := s.files.read(paths)
	if err != nil {
		s.term.PrintError("rejected", fmt.Errorf("all pipelines stay as they are: %w", err))
		return
	}
	for name := range s.refusals.Range {
		s.refusals.Store(name, false)
	}
	steps := s.apply(ctx, files, which)
	for name := range s.refusals.Range {
		if s.refusals.CompareAndDelete(name, false) {
			s.record(ctx, name.(string), nil)
		}
	}
	if ctx.Err() != nil || s.flags.watch && !s.flags.folder {
		return
	}
	text, attrs := "reloaded "+s.files.path+":", []any{}
	for _, e := range []effect{started, replaced, removed, refused, unchanged} {
		n := len(slices.DeleteFunc(slices.Clone(steps), func(st *step) bool { return st.effect != e }))
		text, attrs = fmt.Sprintf("%s %d %s,", text, n, e), append(attrs, string(e), n)
	}
	s.term.Notify("reloaded", text[:len(text)-1], attrs...)
}

// apply makes the jobs match the files. The pipelines that are gone stop first, since others may want their ports.
func (s *supervisor) apply(ctx context.Context, files []*version, which restart) []*step {
	s.conceal(files)
	steps := s.match(files)
	s.latest.Store(&files)
	s.names.Store(new(namesAfter(steps)))
	for _, gone := range []bool{true, false} {
		var all sync.WaitGroup
		for _, st := range steps {
			if gone == (st.file == nil) {
				all.Go(func() { st.next, st.effect = s.take(ctx, st, which) })
			}
		}
		all.Wait()
	}
	s.jobs, s.rejected = nil, 0
	for _, st := range steps {
		if st.next != nil {
			s.jobs = append(s.jobs, st.next)
		} else if st.effect == refused {
			s.rejected++
		}
		s.waiting = s.waiting && st.effect == unchanged
	}
	return steps
}

// namesAfter returns the pipelines that the steps keep or start. A file that is refused adds no name.
func namesAfter(steps []*step) (names []string) {
	for _, st := range steps {
		switch {
		case st.file == nil:
		case st.old != nil:
			names = append(names, st.old.version().name)
		case st.file.err == nil:
			names = append(names, st.file.name)
		}
	}
	return names
}

// match pairs jobs with files: by the pipeline's name, so that a file can be renamed, or else by path.
func (s *supervisor) match(files []*version) (steps []*step) {
	var current []*version
	for _, j := range s.jobs {
		current, steps = append(current, j.version()), append(steps, &step{old: j})
	}
	refuseRivals(files, current)
	for _, same := range []func(old, v *version) bool{
		func(old, v *version) bool { return v.name == old.name && v.err == nil },
		func(old, v *version) bool { return v.path == old.path },
		func(old, v *version) bool { return v.name == old.name },
	} {
		for i, old := range current {
			if k := slices.IndexFunc(files, func(v *version) bool { return same(old, v) }); k >= 0 && steps[i].file == nil {
				steps[i].file, files = files[k], slices.Concat(files[:k], files[k+1:])
			}
		}
	}
	for _, v := range files {
		steps = append(steps, &step{file: v})
	}
	return steps
}

// take carries out one step.
func (s *supervisor) take(ctx context.Context, st *step, which restart) (*job, effect) {
	old, v := st.old, st.file
	if v == nil {
		s.remove(ctx, old)
		return nil, removed
	}
	if v.err == nil {
		v.policy = s.flags.state.extend(v.name, v.allowed.policy)
	}
	if old != nil {
		return s.update(ctx, old, v, which)
	}
	if v.err != nil {
		s.refuse(ctx, v, v.err, nil)
		return nil, refused
	}
	return s.start(ctx, v, nil), started
}

// remove stops a pipeline whose file is gone. Its state and its topics stay.
func (s *supervisor) remove(ctx context.Context, j *job) {
	j.stop()
	v := j.version()
	s.admin.Remove(v.name)
	s.term.Notify("removed", fmt.Sprintf("%s has stopped, because %s is gone", v.name, v.path), "pipeline", v.name)
	if s.fromScratch(v) {
		s.clear(ctx, j, v)
	}
}

// update replaces a job with one for v, if there is a reason to and nothing speaks against it.
func (s *supervisor) update(ctx context.Context, old *job, v *version, which restart) (*job, effect) {
	was, phase, last := old.look()
	same := v.repeats(was, which)
	fromScratch := s.fromScratch(was)
	switch {
	case same && (phase == running || last.err == nil && (which == restartFailed || fromScratch)):
		return old, unchanged
	case same:
		old.stop()
		if last.started && s.savesNoState(was) {
			s.prepareRestart(ctx, old, v, "the failed run has saved no state")
		}
		return s.start(ctx, v, nil), started
	}
	err := v.err
	if err == nil && !fromScratch && !metEarlierResults(last.err) { // such a pipeline has no state to lose
		err = s.check(ctx, was, v, phase == running)
	}
	if ctx.Err() != nil {
		return old, unchanged
	}
	if err != nil {
		s.refuse(ctx, v, err, was)
		return old, refused
	}
	old.stop()
	if ctx.Err() != nil {
		return old, unchanged
	}
	if v.name != was.name {
		s.admin.Remove(was.name)
	}
	s.prepareRestart(ctx, old, v, v.files()+" has changed")
	if phase != running || fromScratch {
		was = nil
	}
	return s.start(ctx, v, was), replaced
}

// check returns an error if next must not replace was, which may still run.
func (s *supervisor) check(ctx context.Context, was, next *version, runs bool) error {
	if next.name != was.name {
		confirm := "run it again"
		if s.flags.folder {
			confirm = "rename the file too"
		}
		return fmt.Errorf("as %s the pipeline would start without the state and positions of %s: restore the name, or %s to confirm", next.name, was.name, confirm)
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	o := s.engineOptions(next)
	o.Logger = slog.New(slog.DiscardHandler)
	cluster, hangUp, err := s.dial(ctx)
	if err != nil {
		return err
	}
	defer hangUp()
	o.Cluster = cluster
	if o.Services, err = s.services(o, nil); err != nil {
		return err
	}
	if runs {
		err = checkSetup(ctx, o, was.graph)
	}
	return errors.Join(err, next.explainLoss(checkState(ctx, o)))
}

// checkTimeout bounds the checks of a changed file, for which later reloads wait.
const checkTimeout = 30 * time.Second

// checkSetup returns the faults of a pipeline's sources and sinks. A system that does not answer is a fault only
// for a node that is new or changed since was, because its address may be wrong.
func checkSetup(ctx context.Context, o engine.Options, was *dsl.Graph) (err error) {
	for _, f := range engine.Check(ctx, o) {
		known := slices.ContainsFunc(was.Nodes, func(n *dsl.Node) bool { return n.Kind == f.Node.Kind && was.YAML(n) == o.Graph.YAML(f.Node) })
		if !(f.Outage && known) && !errors.As(f, new(*connector.PassableError)) {
			err = errors.Join(err, f)
		}
	}
	return err
}

// checkState returns an error if a pipeline would lose state. A failed plan decides nothing: the engine checks
// again before it reads a row, and the job then falls back.
func checkState(ctx context.Context, o engine.Options) error {
	lost, _ := engine.RefusedState(ctx, o)
	if len(lost) == 0 {
		return nil
	}
	return &engine.StateLossError{Pipeline: o.Graph.Name, Lost: lost}
}

// refuse reports why the file v does not run. kept is the version that stays, or nil.
func (s *supervisor) refuse(ctx context.Context, v *version, why error, kept *version) {
	name, verdict := v.name, v.path+" was not started"
	if kept != nil {
		name, verdict = kept.name, "the change to "+v.path+" was not applied"
	}
	recorded := fmt.Errorf("%s: %v", verdict, why)
	if !errors.As(why, new(spec.Errors)) { // diagnostics name the file themselves
		why = recorded
	}
	s.term.PrintError("rejected", why, "pipeline", name, "file", v.path)
	if kept != nil {
		files := v.path
		if kept.path == v.path {
			files = kept.files()
		}
		advice := "fix or restore " + files + " before the process restarts, because the next one will not have the previous version"
		s.term.Warn("notice", "the change was not applied; keeping the previous version of "+name)
		s.term.Warn("notice", advice)
		recorded = advisedError{recorded, advice}
	}
	s.refusals.Store(name, true)
	s.record(ctx, name, recorded)
}
