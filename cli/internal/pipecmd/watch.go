package pipecmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/cli/internal/pipefile"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/cli/internal/watch"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/launch"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/registry"
)

// clearTimeout bounds the removal of the previous version's data from the built-in log.
const clearTimeout = 30 * time.Second

// reloader runs each saved version of a pipeline file on one runner.
//
// Invariants:
//  1. Only a version that passes its checks replaces the one before it.
//  2. A version starts after the one before it has stopped and committed.
//  3. Data is removed only from the built-in log in a temporary directory.
type reloader struct {
	*runner
	path        string
	file        *watch.Files
	fromScratch bool // neither --data nor --brokers
}

// runWatching is run --watch. It returns the result of the last version that ran.
func runWatching(ctx context.Context, t *term.Terminal, path string, f *runFlags) error {
	if info, err := os.Stat(path); path == "-" || err != nil || !info.Mode().IsRegular() {
		return term.Usagef("--watch cannot watch %s: give the path of an existing pipeline file", path)
	}
	w := &reloader{path: path, file: watch.File(path), fromScratch: f.data == "" && f.remote.Brokers == ""}
	g, err := pipefile.Load(t, path)
	for ; err != nil; g, err = pipefile.Load(t, path) {
		t.PrintError("rejected", err)
		t.Notify("waiting", "waiting for a change to "+path)
		if !w.file.Wait(ctx) {
			return term.Usagef("%s has errors, so nothing was started", path)
		}
	}
	f.keepOpen = true
	return run(ctx, t, g, f, func(r *runner, ctx context.Context, g *dsl.Graph) error {
		w.runner = r
		return w.loop(ctx, g)
	})
}

func (w *reloader) loop(ctx context.Context, g *dsl.Graph) error {
	for {
		next, err := w.runUntilChange(ctx, g)
		if ctx.Err() != nil {
			return err
		}
		w.flags.state.drop = nil // the user agreed to lose the state of one version, not of all later ones
		how := "resuming from the last commit"
		if w.fromScratch {
			how = "starting from scratch"
			if err := w.clear(ctx, g, next); err != nil {
				return fmt.Errorf("remove the data of the previous version: %w", err)
			}
		}
		changed := w.path
		if next == g {
			changed = "an input file"
		}
		w.term.Notify("restarting", changed+" has changed; "+how, "pipeline", next.Name, "from_scratch", w.fromScratch)
		g = next
		w.term.Conceal(g.Hide)
	}
}

// runUntilChange runs g until ctx ends or there is a reason to start again. It returns the version
// to start, and the result of g.
func (w *reloader) runUntilChange(ctx context.Context, g *dsl.Graph) (next *dsl.Graph, err error) {
	unchanged, changed := context.WithCancel(ctx)
	var saves sync.WaitGroup
	saves.Go(func() {
		next = w.awaitSave(unchanged, g)
		changed()
	})
	err = w.execute(unchanged, g)
	if err != nil && ctx.Err() == nil {
		w.term.PrintError("failed", err, "pipeline", g.Name)
	}
	if unchanged.Err() == nil {
		// A running pipeline follows its input files by itself, and might even write them.
		inputs := watch.Inputs(g)
		w.term.Notify("waiting", "waiting for a change to "+w.path+"; Ctrl-C quits", "pipeline", g.Name)
		inputs.Wait(unchanged)
	}
	changed()
	saves.Wait()
	return next, err
}

// awaitSave returns the first saved version that can replace g, or g once ctx ends.
func (w *reloader) awaitSave(ctx context.Context, g *dsl.Graph) *dsl.Graph {
	for w.file.Wait(ctx) {
		next, err := dsl.Load(w.path, dsl.Catalog{})
		if errors.Is(err, os.ErrNotExist) {
			err = fmt.Errorf("%s no longer exists: save it again under that name", w.path)
		} else if err == nil && !w.fromScratch {
			err = w.checkState(ctx, g, next)
		}
		if err == nil {
			return next
		}
		w.term.PrintError("rejected", err)
		w.term.Warn("notice", "the change was not applied; keeping the previous version of "+g.Name)
	}
	return g
}

// checkState returns an error if next would lose the state of g, which may still be running.
func (w *reloader) checkState(ctx context.Context, g, next *dsl.Graph) error {
	if next.Name != g.Name {
		return fmt.Errorf("as %s the pipeline would start without the state and positions of %s: restore the name, or run it again to confirm", next.Name, g.Name)
	}
	// A failed plan decides nothing: the engine checks again before it reads a row.
	schemas, err := w.flags.remote.Registry(w.cluster)
	if err != nil {
		return err
	}
	o := engine.Options{
		Graph: next, Cluster: w.cluster, State: &engine.StatePolicy{Rebuild: w.flags.state.rebuild}, Logger: slog.New(slog.DiscardHandler),
		Services: launch.Services{schemas},
	}
	o.Graph, _ = launch.GraphForState(ctx, o)
	states, _ := engine.PlanState(ctx, o)
	lost := slices.DeleteFunc(states, func(s engine.OperatorState) bool { return !s.Refused })
	if len(lost) == 0 {
		return nil
	}
	loss := &engine.StateLossError{Pipeline: next.Name, Lost: lost}
	return errors.New(next.Hide(loss.Error()))
}

// clear removes the data of g, and warns about results that stay.
func (w *reloader) clear(ctx context.Context, g, next *dsl.Graph) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), clearTimeout)
	defer cancel()
	kept, err := watch.Clear(ctx, client.New(w.cluster, client.Options{Logger: w.term.Logger()}), g, next)
	for _, topic := range kept {
		w.term.Warn("notice", "topic "+g.Hide(topic)+" keeps the earlier results, because it may also hold your records")
	}
	if w.subjects != nil {
		err = errors.Join(err, w.subjects.Clear(ctx, registry.New(w.cluster, w.term.Logger())))
	}
	warnRepeated(w.term, next)
	return errors.Join(err, os.RemoveAll(launch.StateDir(w.flags.data, g)))
}
