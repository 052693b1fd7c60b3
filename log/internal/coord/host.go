package coord

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/core"
)

// ErrLoading means that the partition is being replayed: COORDINATOR_LOAD_IN_PROGRESS.
var ErrLoading = errors.New("coordinator is loading")

// ErrNotLeader means that this node does not lead the partition: NOT_COORDINATOR.
var ErrNotLeader = errors.New("not the coordinator")

// ErrUnavailable means that the partition has too few in-sync replicas, or that this node
// cannot tell whether it still leads it: COORDINATOR_NOT_AVAILABLE.
var ErrUnavailable = errors.New("coordinator is not available")

// Replayable is a core that is rebuilt from its partition.
type Replayable interface {
	core.Core
	// Replay applies one record. It is called for every committed record in offset order,
	// before the first Step. An error means that the partition cannot be served.
	Replay(Record) error
}

// HostOptions configures a Host.
type HostOptions struct {
	// Topic names the internal topic in messages.
	Topic  string
	Driver *core.Driver
	// New creates a partition's core for a leader epoch, before Replay. wall is the
	// wall-clock time at the core's now = 0.
	New func(partition, epoch int32, wall time.Time) Replayable
	// Send and Install execute those duties; see core.Host. They may be nil if the core has
	// no such duties.
	Send    func(partition int32, s core.Send, answer func(core.Input))
	Install func(partition int32, i core.Install)
	// Logger receives loads, failures and resets.
	Logger *slog.Logger
}

// Host runs the cores of the partitions that this node leads. It may be used
// concurrently.
//
// Each core is either loading or running:
//
//  1. Loading waits until the whole log is committed and then replays it, so it cannot
//     miss a record that commits late.
//  2. A failed append stops the core and restarts loading. Requests in flight fail with an
//     unknown outcome.
//  3. A core appends nothing after Resigned returns.
//  4. Loading starts only when the appends of the epoch's earlier cores have ended and the
//     partition takes new ones. Otherwise every overdue timer would cause another replay.
type Host struct {
	opts HostOptions

	mu      sync.Mutex
	leaders map[int32]*leader
	appends map[int32]*appends // of each partition's latest epoch; outlives Resigned
	closed  bool
	wg      sync.WaitGroup // load goroutines
}

// leader is this node's leadership of one partition in one leader epoch.
type leader struct {
	host      *Host
	partition int32
	epoch     int32
	log       Log
	appends   *appends
	cancel    context.CancelFunc
	ctx       context.Context // cancelled when leadership ends

	mu      sync.Mutex
	handle  *core.Handle  // nil while loading
	running chan struct{} // closed once handle is set
}

// appends counts the appends to a partition in one leader epoch.
type appends struct {
	epoch          int32
	started, ended atomic.Uint64
	committed      atomic.Uint64 // the value of started for the latest one that committed
}

// NewHost returns a Host that leads nothing yet.
func NewHost(o HostOptions) *Host {
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return &Host{opts: o, leaders: map[int32]*leader{}, appends: map[int32]*appends{}}
}

// Elected ends any earlier leadership of the partition and starts loading it. Calls to
// Elected and Resigned must not be concurrent.
func (h *Host) Elected(partition, epoch int32, log Log) {
	h.Resigned(partition)
	ctx, cancel := context.WithCancel(context.Background())
	l := &leader{host: h, partition: partition, epoch: epoch, log: log, cancel: cancel, ctx: ctx, running: make(chan struct{})}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		cancel()
		return
	}
	if l.appends = h.appends[partition]; l.appends == nil || l.appends.epoch != epoch {
		l.appends = &appends{epoch: epoch}
	}
	h.leaders[partition], h.appends[partition] = l, l.appends
	h.wg.Go(l.load)
}

// Resigned ends the leadership of a partition, if there is one.
func (h *Host) Resigned(partition int32) {
	h.mu.Lock()
	l := h.leaders[partition]
	delete(h.leaders, partition)
	h.mu.Unlock()
	if l != nil {
		l.end()
	}
}

// Close ends all leaderships. It is idempotent.
func (h *Host) Close() {
	h.mu.Lock()
	h.closed = true
	ending := h.leaders
	h.leaders = map[int32]*leader{}
	h.mu.Unlock()
	for _, l := range ending {
		l.end()
	}
	h.wg.Wait()
}

// Partitions returns the partitions that this node leads, loading or not, unordered.
func (h *Host) Partitions() []int32 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Keys(h.leaders))
}

// Loading returns how many partitions are being replayed and how many this node leads.
func (h *Host) Loading() (loading, led int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.leaders {
		if handle, _ := l.current(); handle == nil {
			loading++
		}
	}
	return loading, len(h.leaders)
}

// Call is Term and Term.Call.
func (h *Host) Call(ctx context.Context, partition int32, request func(id uint64) core.Input) (any, error) {
	t, err := h.Term(ctx, partition)
	if err != nil {
		return nil, err
	}
	return t.Call(ctx, request)
}

// Request is Term and Term.Request.
func (h *Host) Request(ctx context.Context, partition int32, meta Meta, req kmsg.Request, topics func() Topics) (kmsg.Response, error) {
	t, err := h.Term(ctx, partition)
	if err != nil {
		return nil, err
	}
	return t.Request(ctx, meta, req, topics)
}

// loadWait is how long a request waits for a loading partition. Most load in milliseconds,
// less than a client's retry backoff.
const loadWait = time.Second

// Term returns a partition's running core, waiting up to loadWait while it loads. The
// error is ErrNotLeader, ErrLoading, ErrUnavailable or ctx's error.
func (h *Host) Term(ctx context.Context, partition int32) (Term, error) {
	h.mu.Lock()
	l := h.leaders[partition]
	h.mu.Unlock()
	if l == nil {
		return Term{}, ErrNotLeader
	}
	handle, err := l.awaitRunning(ctx)
	return Term{l, handle, l.appends.started.Load()}, err
}

func (l *leader) awaitRunning(ctx context.Context) (*core.Handle, error) {
	handle, running := l.current()
	switch {
	case handle != nil:
		return handle, nil
	case !l.log.Writable():
		return nil, ErrUnavailable
	}
	timer := time.NewTimer(loadWait)
	defer timer.Stop()
	select {
	case <-running:
	case <-timer.C:
		return nil, ErrLoading
	case <-l.ctx.Done():
		return nil, ErrNotLeader
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if handle, _ = l.current(); handle == nil {
		return nil, ErrLoading // it has failed again
	}
	return handle, nil
}

func (l *leader) current() (*core.Handle, chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.handle, l.running
}

func (l *leader) end() {
	l.cancel()
	l.mu.Lock()
	handle := l.handle
	l.handle = nil
	l.mu.Unlock()
	if handle != nil {
		handle.Close()
	}
}

// readBytes is how much of a log is replayed at a time.
const readBytes = 1 << 20

// load replays the partition, retrying with backoff until leadership ends.
func (l *leader) load() {
	logger := l.host.opts.Logger.With("topic", l.host.opts.Topic, "partition", l.partition)
	backoff := wait.Backoff{First: 50 * time.Millisecond, Max: 5 * time.Second}
	for n := 0; ; n++ {
		started := time.Now()
		c, records, err := l.replay()
		if err == nil {
			l.run(c)
			logger.Debug("coordinator loaded", "records", records, "took", time.Since(started))
			if s, ok := c.(interface{ Skipped() int }); ok && s.Skipped() > 0 {
				logger.Warn("coordinator skipped records written by a newer release", "records", s.Skipped())
			}
			return
		}
		if l.ctx.Err() != nil {
			return
		}
		if !deposed(err) {
			logger.Error("coordinator cannot load its partition; retrying", "error", err, "pause", backoff.Delay(n))
		}
		if wait.For(l.ctx, backoff.Delay(n)) != nil {
			return
		}
	}
}

// loadPoll is how often loading checks whether it can start.
const loadPoll = 20 * time.Millisecond

func (l *leader) replay() (Replayable, int, error) {
	for l.appends.ended.Load() != l.appends.started.Load() || !l.log.Writable() {
		if err := wait.For(l.ctx, loadPoll); err != nil {
			return nil, 0, err
		}
	}
	l.log.Resume()
	end := l.log.End()
	if err := l.log.WaitCommitted(l.ctx, end); err != nil {
		return nil, 0, fmt.Errorf("wait until offset %d is committed: %w", end, err)
	}
	d := l.host.opts.Driver
	c := l.host.opts.New(l.partition, l.epoch, time.Now().Add(-d.Now()))
	records, next := 0, l.log.Start()
	for next < end {
		b, err := l.log.Read(l.ctx, next, readBytes)
		if err != nil {
			return nil, records, fmt.Errorf("read from offset %d: %w", next, err)
		}
		from := next
		next, err = Decode(b, next, func(r Record) error {
			records++
			return c.Replay(r)
		})
		switch {
		case err != nil:
			return nil, records, err
		case next <= from:
			return nil, records, fmt.Errorf("log ends at offset %d instead of %d", from, end)
		}
	}
	return c, records, nil
}

// run adds the core to the driver, unless leadership has ended meanwhile.
func (l *leader) run(c Replayable) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() == nil {
		l.handle = l.host.opts.Driver.Add(shardKey(l.host.opts.Topic, l.partition), c, (*leaderHost)(l))
		close(l.running)
	}
}

// shardKey spreads partitions of different topics over the driver's shards.
func shardKey(topic string, partition int32) uint64 {
	return uint64(uint32(javaHash(topic))) + uint64(partition)
}

// leaderHost executes the duties of a partition's core.
type leaderHost leader

// Append implements core.Host.
func (l *leaderHost) Append(a core.Append, done func(core.Done)) {
	n := l.appends.started.Add(1)
	l.log.Append(a.Batch, func(base int64, err error) {
		if err == nil {
			l.appends.committed.Store(n)
		}
		l.appends.ended.Add(1)
		done(core.Done{Token: a.Token, Err: err, BaseOffset: base})
	})
}

// Propose implements core.Host. Coordinators propose nothing.
func (l *leaderHost) Propose(p core.Propose, done func(core.Done)) {
	done(core.Done{Token: p.Token, Err: errors.ErrUnsupported})
}

// Send implements core.Host.
func (l *leaderHost) Send(s core.Send, answer func(core.Input)) {
	l.host.opts.Send(l.partition, s, answer)
}

// Do implements core.Host.
func (l *leaderHost) Do(duty any) {
	l.host.opts.Install(l.partition, duty.(core.Install))
}

// Reset implements core.Host.
func (l *leaderHost) Reset(err error) {
	if !deposed(err) {
		l.host.opts.Logger.Warn("coordinator is reloading its partition",
			"topic", l.host.opts.Topic, "partition", l.partition, "error", err)
	}
	l.mu.Lock()
	l.handle, l.running = nil, make(chan struct{})
	ended := l.ctx.Err() != nil
	l.mu.Unlock()
	if !ended {
		l.host.reload((*leader)(l))
	}
}

func (h *Host) reload(l *leader) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.closed {
		h.wg.Go(l.load)
	}
}
