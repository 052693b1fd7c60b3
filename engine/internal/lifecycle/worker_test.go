package lifecycle

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/log"
)

const (
	sessionTimeout = 6 * time.Second
	// quietTime is longer than an idle worker takes to notice a changed reference file.
	quietTime = 2500 * time.Millisecond
	// stallTime is longer than any timeout that a worker may have to wait for.
	stallTime = 3 * time.Minute
)

// A worker is one process that runs the pipeline.
type worker struct {
	machine  *machine
	endless  bool
	link     *link
	batches  atomic.Int64 // that have passed a pausing operator
	logged   syncBuffer
	pipeline *engine.Pipeline

	// In a fleet:
	leaving    bool         // it got SIGTERM
	abandoned  atomic.Bool  // it counts as killed
	stumblesAt atomic.Int64 // the batch at which an operator fails; 0 if none
	alarm      *time.Timer  // ends a freeze; may be nil

	cancel context.CancelFunc
	done   chan struct{}
	err    error // set before done is closed
}

// newWorker opens the current version of the pipeline on a machine.
func (w *world) newWorker(m *machine) *worker {
	o := w.options()
	if len(w.pipeline.nodes) > 0 { // or Open would plan its joins again, without the pauses
		o.Graph = engine.GraphForPositions(w.ctx, o)
	}
	return w.openWorker(m, o)
}

// openWorker opens any pipeline on a machine.
func (w *world) openWorker(m *machine, o engine.Options) *worker {
	k := &worker{machine: m, endless: !o.Graph.Bounded(), link: newLink(w.log.Session(log.SessionOptions{})), done: make(chan struct{})}
	o.Cluster, o.Worker, o.FS, o.StateDir = k.link, m.worker, m.disk, "state"
	o.Logger = slog.New(slog.NewTextHandler(&k.logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if size := w.pipeline.checkpointStateBytes; size > 0 {
		o.Graph.Options.CheckpointStateBytes = size
	}
	if w.tune != nil {
		w.tune(&o)
	}
	addPauses(o.Graph, k)
	o.Services = withRemote{o.Services, remoteSink{database: w.database, link: k.link}}
	var err error
	if k.pipeline, err = engine.Open(o); err != nil {
		violated("a run fails", "it cannot be opened: %v", err)
	}
	w.workers = append(w.workers, k)
	return k
}

func (w *world) options() engine.Options {
	policy := w.policy
	return engine.Options{
		Graph: w.budget.limit(w.pipeline.narrowed(must(w.current().parse()))), Cluster: w.client.Cluster(), Dir: w.dir, Stdout: &w.stdout, State: &policy,
		Parallelism: 1 + (len(w.workers)+1)%w.pipeline.tasks, SessionTimeout: sessionTimeout, Logger: slog.New(slog.DiscardHandler),
	}
}

func (k *worker) start() {
	var ctx context.Context
	ctx, k.cancel = context.WithCancel(context.Background())
	go func() {
		defer close(k.done)
		k.err = k.pipeline.Run(ctx)
		if err := k.pipeline.Close(); k.err == nil {
			k.err = err
		}
	}()
}

func (k *worker) ended() bool {
	select {
	case <-k.done:
		return true
	default:
		return false
	}
}

// awaitIdle waits until the worker has ended, has been held by its link, or runs without progress.
func (k *worker) awaitIdle() {
	var progress int64
	for began := time.Now(); time.Since(began) < stallTime; {
		select {
		case <-k.done:
			return
		case <-k.link.held():
			return
		case <-time.After(quietTime):
		}
		stats, before := k.pipeline.Stats(), progress
		progress = stats.Commits + k.batches.Load()
		delivering := slices.ContainsFunc(stats.Nodes, func(n engine.NodeStats) bool { return n.Kind == dsl.Sink && n.Remote.BacklogBytes > 0 })
		if k.endless && progress == before && !delivering && stats.Status == engine.StatusRunning && time.Since(stats.StatusSince) >= quietTime {
			return
		}
	}
	violated("a run stalls", "worker %s is %v", k.machine.worker, k.pipeline.Stats().Status)
}

// leave sends SIGTERM, and does not wait.
func (k *worker) leave() {
	k.leaving = true
	k.cancel()
}

func (k *worker) stop() error {
	if k.alarm != nil {
		k.alarm.Stop()
	}
	k.cancel()
	k.link.release()
	<-k.done
	return k.err
}

// kill ends the worker, and lets none of its requests reach the log any more.
func (k *worker) kill() {
	k.link.cut()
	k.stop()
}

// A syncBuffer is a buffer for concurrent use.
type syncBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
