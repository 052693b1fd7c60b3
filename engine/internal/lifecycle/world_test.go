package lifecycle

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

// A world plays one scenario. It has a log, a directory that all workers reach, and two machines.
// Its time is virtual, so a timeout costs only the work that is done meanwhile.
type world struct {
	scenario
	played int // events, including the one that is being played

	ctx      context.Context
	dir      string
	stdout   syncBuffer
	database *database
	log      *log.Node
	client   *client.Client
	producer *client.Producer

	here, elsewhere *machine // the next worker starts here
	active, frozen  *worker  // nil if there is none
	workers         []*worker
	fleet           *fleet // takes the place of active and frozen if the file sets options.workers

	// What refusals have asked for: flags, and new targets for these sinks.
	policy engine.StatePolicy
	moved  map[string]int

	tune    func(*engine.Options) // for later workers; may be nil
	budget  *budget               // nil for the file's
	emptied []source              // reference files that are empty now

	behind bool // the last arrival or edit may not have reached the sinks
	tally
}

// A machine keeps a worker's state directory.
type machine struct {
	worker string
	disk   *vfstest.Mem
}

// A violation is the panic that ends a scenario which breaks a law.
type violation struct {
	symptom string // shrinking preserves it
	detail  string
}

func newViolation(symptom, format string, args ...any) *violation {
	return &violation{symptom, fmt.Sprintf(format, args...)}
}

func violated(symptom, format string, args ...any) { panic(newViolation(symptom, format, args...)) }

// check and must end the test after an error of its own files or clients.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// play plays a scenario and returns its first violation, or nil.
func play(t *testing.T, s scenario) *violation {
	switch {
	case s.pipeline.tied && s.pipeline.workers > 0:
		return compareWithAlone(t, s)
	case s.pipeline.tied:
		return compareWithPlain(t, s)
	}
	return inWorld(t, s, func(w *world) {
		w.playHistory()
		w.finish()
	})
}

func inWorld(t *testing.T, s scenario, do func(*world)) (found *violation) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, s)
		defer w.close()
		defer func() {
			r := recover()
			if found, _ = r.(*violation); found != nil {
				found.detail = fmt.Sprintf("after event %d, %s\n%s", w.played, found.detail, w.warnings())
			} else if r != nil {
				found = newViolation("the test panics", "%v\n%s", r, debug.Stack())
			}
		}()
		do(w)
	})
	return found
}

func newWorld(t *testing.T, s scenario) *world {
	w := &world{
		scenario: s, ctx: t.Context(), dir: t.TempDir(), moved: map[string]int{},
		here: &machine{"a", vfstest.NewMem()}, elsewhere: &machine{"b", vfstest.NewMem()},
	}
	time.Sleep(s.pipeline.age)
	w.pipeline.foundLate = w.foundLate
	w.database = &database{markers: map[string]int64{}, tables: map[string][]message{}}
	check(os.Mkdir(filepath.Join(w.dir, outputDir), 0o755))
	w.log = must(log.Open(w.ctx, log.Options{
		DataDir: "log", FS: vfstest.NewMem(), Sync: log.SyncOS, Logger: slog.New(slog.DiscardHandler),
		DefaultPartitions: int32(min(2, s.pipeline.tasks)), Groups: log.GroupOptions{InitialDelay: -1}, CompactionInterval: s.pipeline.compactEvery,
	}))
	w.client = client.New(w.log.Session(log.SessionOptions{}), client.Options{})
	w.producer = w.client.NewProducer(client.ProducerOptions{})
	for _, src := range s.pipeline.sources {
		src.create(w)
	}
	if s.pipeline.workers > 0 {
		w.fleet = newFleet(w)
	}
	return w
}

func (w *world) close() {
	if w.fleet != nil {
		<-w.fleet.arriving
	}
	for _, k := range w.workers {
		k.link.cut()
		k.cancel()
	}
	for _, k := range w.workers {
		k.kill()
	}
	check(w.producer.Close())
	check(w.log.Close(w.ctx))
}

func (w *world) playHistory() {
	w.pipeline.opening.play(w)
	for _, e := range w.history {
		w.played++
		e.play(w)
	}
}

func (w *world) past() history { return w.history[:w.played] }

// current returns the pipeline as its file is now.
func (w *world) current() pipeline {
	p := w.pipelineAfter(w.played)
	for i, s := range p.sinks {
		p.sinks[i].target += strings.Repeat("-new", w.moved[s.name])
	}
	return p
}

// start starts a worker, unless one is active.
func (w *world) start() *worker {
	if w.active == nil {
		w.active = w.newWorker(w.here)
		w.active.start()
	}
	return w.active
}

// running reports whether a worker has started and not ended.
func (w *world) running() bool {
	return w.active != nil || w.fleet != nil && len(w.fleet.present()) > 0
}

// awaitIdle starts workers unless some are running, and waits until they make no progress.
func (w *world) awaitIdle() {
	if w.fleet != nil {
		w.fleet.awaitIdle()
	} else {
		w.start().awaitIdle()
	}
}

// tryRun lets a worker that may be refused catch up, and stops it.
func (w *world) tryRun(m *machine) error {
	k := w.newWorker(m)
	k.start()
	if w.fleet != nil {
		w.fleet.await(func() []*worker { return slices.DeleteFunc([]*worker{k}, (*worker).ended) })
	} else {
		k.awaitIdle()
	}
	return k.stop()
}

// catchUp lets a worker process all input. The laws then apply to a run that has ended by itself.
func (w *world) catchUp() {
	w.awaitIdle()
	w.behind = false
	if k := w.active; k != nil && k.ended() {
		w.stop()
		w.checkSinks(k.pipeline.Stats())
	}
}

// stop ends the active worker or the fleet, if any, as SIGTERM does.
func (w *world) stop() {
	if w.fleet != nil {
		w.interrupted = w.interrupted || w.behind
		w.fleet.disband()
	}
	k := w.active
	if k == nil {
		return
	}
	w.active, w.interrupted = nil, w.interrupted || w.behind
	if err := k.stop(); err != nil {
		violated("a run fails", "worker %s returned: %v", k.machine.worker, err)
	}
}

// finish brings the pipeline to the point where its sinks must equal the model.
func (w *world) finish() {
	if w.pipeline.endless {
		w.drain()
		w.checkSinks(engine.Stats{})
	} else if (wake{}).play(w); w.behind {
		w.catchUp()
	}
	w.checkCounts()
}

// drain closes all windows of an endless pipeline, and stops it.
func (w *world) drain() {
	wake{}.play(w)
	w.pipeline.lastRows().play(w)
	w.catchUp()
	w.stop()
	if w.fleet != nil {
		w.fleet.checkLayouts()
	}
}

func (w *world) warnings() (text string) {
	for i, k := range w.workers {
		if logged := k.logged.String(); logged != "" {
			text += fmt.Sprintf("run %d, of worker %s, logged:\n%s", i+1, k.machine.worker, logged)
		}
	}
	return text
}
