package tier

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
)

const (
	// DefaultCacheBytes holds the largest response that Kafka's clients ask for by default.
	DefaultCacheBytes = 64 << 20
	// uploaders is how many partitions upload or delete at once.
	uploaders = 4
)

// Options configures a Tier. All but Store and ReadOnly are required.
type Options struct {
	// Store is nil on a node that was given none, which then acts as in an outage.
	Store Store
	// ReadOnly leaves the store, and what the metadata says of it, as they are.
	ReadOnly bool
	NodeID   int32
	// Alone means that the node is in no cluster.
	Alone bool
	// Broker returns the registration of this process.
	Broker func() *meta.Broker
	// CatchUp waits until Image and every Uploader have all that is committed.
	CatchUp func(context.Context) error
	// Image returns the node's newest metadata.
	Image func() *meta.Image
	// Ask sends a request to the controller. After a success, Image and every Leader show its outcome.
	Ask func(context.Context, meta.RequestBody) error
	// Controls reports whether this node is the controller.
	Controls func() bool
	// Uploaders returns those of the tiered partitions that the node leads.
	Uploaders func() []*Uploader
	// Cluster carries out the steps of backups.
	Cluster Cluster
	// Interval is how often retention runs. The delays before deletions are multiples of it.
	Interval time.Duration
	// ScrubInterval is how often a leader compares its chain with a listing.
	ScrubInterval time.Duration
	// CacheBytes is the memory for records from the store. Indexes get a quarter of that on top.
	CacheBytes int
	// RetentionTime returns the time by which records expire.
	RetentionTime func() time.Time
	// CatchUpRate returns the bytes per second for records that predate their leadership.
	CatchUpRate func() int64
	Logger      *slog.Logger
}

// Tier is a node's access to the cluster's object store. It is safe for concurrent use.
type Tier struct {
	o               Options
	store           *meteredStore
	blocks, indexes *cache
	again           wait.Signal // an Uploader has more to do
	marker          meta.ID     // the one that Check proposes

	markers     *meteredStore // the same store, which needs no permit
	ownership   atomic.Pointer[ownership]
	wasOwner    atomic.Bool // since the node started
	renewal     renewal
	markerFault fault
	waiting     fault

	up           atomic.Bool  // the store has passed the last check
	verified     atomic.Bool  // and the node may upload
	recognized   atomic.Bool  // the cluster owned it then, which is enough for deleting from a full one
	catchUpAt    atomic.Int64 // Unix nanoseconds until which catching up has used its rate
	readWarnedAt atomic.Int64 // Unix seconds
	fault        fault        // of the store
	purgeFault   fault

	backupNode   *backupNode
	backupHold   *backupHold
	backupHealth backupHealth
	predecessor  fault
}

// New returns a Tier, which works once Run is called.
func New(o Options) *Tier {
	t := &Tier{o: o, store: &meteredStore{store: o.Store, retries: nodeRetries}, blocks: newCache(o.CacheBytes), indexes: newCache(o.CacheBytes / 4), again: wait.NewSignal()}
	t.backupNode, t.backupHold = &backupNode{t: t}, &backupHold{t: t, reading: wait.NewLock()}
	t.markers = &meteredStore{store: o.Store}
	t.store.permit = t.permit
	t.ownership.Store(new(ownership))
	return t
}

// Run does all the work until ctx ends.
func (t *Tier) Run(ctx context.Context) {
	var work sync.WaitGroup
	loops := []func(context.Context){t.blocks.run, t.indexes.run, t.watchStore}
	if !t.o.ReadOnly {
		loops = append(loops, t.runUploaders, t.runPurges, t.runBackups, t.watchPredecessors)
	}
	for _, run := range loops {
		work.Go(func() { run(ctx) })
	}
	work.Wait()
}

// tick returns how often the node looks for work.
func (t *Tier) tick() time.Duration { return min(time.Second, t.o.Interval) }

// runUploaders gives each Uploader one step in turn.
func (t *Tier) runUploaders(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	slots := make(chan struct{}, uploaders)
	for {
		select {
		case <-time.After(t.tick()):
		case <-t.again:
		case <-ctx.Done():
			return
		}
		if t.o.Image().Tier() == nil {
			continue
		}
		for _, u := range t.o.Uploaders() {
			if ctx.Err() != nil || u.busy.Swap(true) {
				continue
			}
			slots <- struct{}{}
			work.Go(func() {
				more := u.step(ctx)
				u.busy.Store(false)
				<-slots
				if more {
					t.again.Notify()
				}
			})
		}
	}
}

// admitCatchUp reports whether the node's rate allows that many bytes now, and counts them if so.
func (t *Tier) admitCatchUp(bytes int64) bool {
	now, at := time.Now().UnixNano(), t.catchUpAt.Load()
	// The cap lets a rate that is raised from nearly nothing take effect.
	cost := min(float64(bytes)/float64(max(t.o.CatchUpRate(), 1))*float64(time.Second), float64(10*time.Minute))
	return at <= now && t.catchUpAt.CompareAndSwap(at, max(at, now-int64(t.tick()))+int64(cost))
}

// Stats counts a node's use of the store since its start.
type Stats struct {
	UploadedBytes, DownloadedBytes, DeletedObjects, FailedRequests int64
	// Up means that the store has passed the last check.
	Up bool
	// NeedsClaim means that it was ahead of the cluster, or behind it.
	NeedsClaim bool
}

// Stats returns the current figures.
func (t *Tier) Stats() Stats {
	s := t.store
	return Stats{s.uploaded.Load(), s.downloaded.Load(), s.deleted.Load(), s.failed.Load() + t.markers.failed.Load(), t.up.Load(), isMismatch(t.fault.get())}
}

// Fault returns why the node cannot use the store, or nil.
func (t *Tier) Fault() error {
	return cmp.Or(t.fault.get(), t.markerFault.get(), t.purgeFault.get())
}

// fault is a condition that health checks show for as long as it lasts.
type fault struct{ err atomic.Pointer[error] }

func (f *fault) get() error {
	if err := f.err.Load(); err != nil {
		return *err
	}
	return nil
}

// set replaces the fault, which nil ends, and reports whether one has begun.
func (f *fault) set(err error) (begun bool) {
	if err == nil {
		f.err.Store(nil)
		return false
	}
	return f.err.Swap(new(err)) == nil
}
