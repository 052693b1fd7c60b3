// Package tier keeps the older records of partitions in an object store (KIP-405). It uploads,
// reads and deletes objects; package replica evicts local records and routes reads here.
//
// The local log and its replication know nothing of the tier, which is an older stretch of offsets
// in front of them. The metadata has one meta.TierState per partition. Each object's name points to
// its predecessor, so that state and one listing give the exact Chain, without a manifest or a
// conditional write.
//
//  1. Only offsets below the last stable offset are uploaded, with all checksums verified.
//  2. An object counts once the controller has committed it, in the current leader epoch,
//  3. and only if it begins at the state's End. The leader learns that from its metadata.
//  4. Local records are evicted only below the committed End.
//  5. Readers follow the chain. They never choose an object by its offsets alone.
//  6. A leader whose log ends below End restarts it there before it serves.
//  7. After an unclean election, so does one whose log differs from the tier.
//  8. Objects are deleted only below a committed Start, some time later, and if no backup needs them.
//  9. Only an offset below Start is out of range.
//  10. A log that restarts above offset 0 inherits the state of its producers.
//  11. Only one of a cluster and its copies writes and deletes; see ownership.
//
// docs/internals/tiered-storage.md has the format. Backups use the same objects; see attempt, and
// docs/internals/backups.md.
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
