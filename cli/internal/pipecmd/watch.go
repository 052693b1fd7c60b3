package pipecmd

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/cli/internal/watch"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/registry"
	"github.com/millrace/millrace/internal/run/launch"
	"github.com/millrace/millrace/internal/wait"
)

// clearTimeout bounds the removal of the previous version's data from the built-in log.
const clearTimeout = 30 * time.Second

// deletionPoll is how often the log is asked whether a pipeline that has ended still exists.
const deletionPoll = 5 * time.Second

// rest waits after a pipeline has ended, and reports whether it should run again: with --watch, once its input
// files have changed. A running pipeline follows those by itself, and might even write them.
func (s *supervisor) rest(ctx context.Context, j *job) bool {
	v, _, last := j.look()
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	defer polling.Wait()
	defer cancel()
	polling.Go(func() { s.hideOnceDeleted(ctx, v.name, last.started || last.err == nil) })
	if !s.flags.watch {
		return s.pause(ctx, j, resting, func() bool { <-ctx.Done(); return false })
	}
	inputs := watch.Inputs(v.graph)
	if !s.pause(ctx, j, resting, func() bool { return inputs.Wait(ctx) }) {
		return false
	}
	s.prepareRestart(ctx, j, v, "an input file has changed")
	return true
}

// hideOnceDeleted takes a pipeline that has ended out of the console and the metrics when the log no longer has it.
// known says that the log has had it: one that could not even report its failure must stay in view.
func (s *supervisor) hideOnceDeleted(ctx context.Context, name string, known bool) {
	observer := engine.Observe(name)
	for s.admin != nil && wait.For(ctx, deletionPoll) == nil {
		lookup, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout) // canceling would close a shared connection
		_, err := observer.Overview(lookup, s.cluster)
		cancel()
		if known = known || err == nil; known && errors.Is(err, engine.ErrUnknownPipeline) {
			s.admin.Remove(name)
			return
		}
	}
}

// fromScratch reports whether the version that follows v starts without its positions and state.
func (r *runner) fromScratch(v *version) bool {
	return r.temporary && r.flags.watch || r.savesNoState(v)
}

// savesNoState reports whether v has state that ends with its execution; see engine.Options.Services.
func (r *runner) savesNoState(v *version) bool {
	return r.temporary && v.graph.Bounded() && slices.ContainsFunc(v.graph.Nodes, func(n *dsl.Node) bool { return n.Op != nil && n.Op.Key != nil })
}

// prepareRestart announces that next follows a job's pipeline, which has stopped.
func (s *supervisor) prepareRestart(ctx context.Context, j *job, next *version, why string) {
	how := "resuming from the last commit"
	fromScratch := s.fromScratch(j.version())
	if fromScratch {
		how = "starting from scratch"
		s.clear(ctx, j, next)
	}
	s.term.Notify("restarting", s.about(next.name, why+"; "+how), "pipeline", next.name, "from_scratch", fromScratch)
}

// clear removes the data of a job's pipeline from a temporary directory, and warns about results that stay.
func (s *supervisor) clear(ctx context.Context, j *job, next *version) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), clearTimeout)
	defer cancel()
	g := j.version().graph
	kept, err := watch.Clear(ctx, client.New(s.cluster, client.Options{Logger: s.term.Logger()}), g, next.graph, s.graphsExcept(next.name)...)
	for _, topic := range kept {
		s.term.Warn("notice", s.about(g.Name, "topic "+g.Hide(topic)+" keeps the earlier results, because it may also hold your records"))
	}
	if j.subjects != nil {
		err = errors.Join(err, j.subjects.Clear(ctx, registry.New(s.cluster, s.term.Logger())))
	}
	if err = errors.Join(err, s.appended.Remove(next.graph), os.RemoveAll(launch.StateDir(s.flags.data, g))); err != nil {
		s.term.Warn("notice", "some data of the previous version of "+g.Name+" remains: "+s.term.Redact(err.Error()))
	}
}

// graphsExcept returns the pipelines of the latest files, other than the named one.
func (s *supervisor) graphsExcept(name string) (all []*dsl.Graph) {
	for _, v := range *s.latest.Load() {
		if v.graph != nil && v.name != name {
			all = append(all, v.graph)
		}
	}
	return all
}
