package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
)

const (
	// maxPause is the longest time for which a backup holds up appends.
	maxPause = 250 * time.Millisecond
	// cutTimeout is how long a node that has pinned its logs waits for the controller's last step.
	cutTimeout = 10 * time.Second
	// maxPin is how long it then keeps them pinned, so that a slow store does not fill the disk.
	maxPin = 5 * time.Minute
	// commitTimeout outlasts the removal of a dead follower from the ISR.
	commitTimeout = 20 * time.Second
	// backupRequests is how many objects of backups a node uploads, or deletes, at once.
	backupRequests = 8
)

var (
	errAbandoned   = errors.New("the controller has not continued the backup in time")
	errLongPause   = fmt.Errorf("the nodes did not all pause within %v: check their load, their disks and the network", maxPause)
	errLongPin     = fmt.Errorf("the newest records were not uploaded within %v: the store is too slow for what is produced", maxPin)
	errUncommitted = errors.New("its last records are not committed: too few replicas are in sync")
)

// BackupStep is what the controller asks of a node; see attempt.
type BackupStep uint8

// The steps in order. Their numbers are part of the protocol between nodes.
const (
	stepCatchUp BackupStep = iota + 1
	stepPin
	stepPause
	stepResume
	stepFinish
	stepAbandon
)

// BackupRequest is the controller's request to a node.
type BackupRequest struct {
	Step BackupStep
	// Attempt is random. Number is that of the backup, and Index and Claimed are of the controller's image.
	Attempt, Index  uint64
	Number, Claimed int64
	// Chains has the node's partitions in the last backup, for stepCatchUp and stepFinish.
	Chains map[meta.PartitionRef]BackupChain
	// Ranges is what stepFinish uploads.
	Ranges map[meta.PartitionRef]LogRange
}

// BackupResponse has the Ranges after stepPause, and the Chains after stepFinish.
type BackupResponse struct {
	Ranges map[meta.PartitionRef]LogRange
	Chains map[meta.PartitionRef]BackupChain
	Fault  *BackupFault
}

// LogRange is a leader's log during the pause.
type LogRange struct {
	Start, End  int64
	LeaderEpoch int32
}

// Cluster is what backups need of the node's replicas, and of the other nodes.
type Cluster interface {
	// Sources returns the partitions that the node leads, once they reflect that index of the metadata.
	Sources(ctx context.Context, index uint64) ([]Source, error)
	// Pause returns when no append is running. Until ctx ends none begins, not even in a new partition.
	Pause(ctx context.Context) error
	// Barrier returns when the node's image has all that was committed before the call.
	Barrier(ctx context.Context) error
	// Call calls ServeBackup on a node, which may be this one.
	Call(ctx context.Context, node int32, request BackupRequest) (BackupResponse, error)
}

// backupNode is a node's part in backups. It takes part in one cut at a time, and ends its pins and
// its pause by itself if the controller goes away.
type backupNode struct {
	t   *Tier
	cut atomic.Pointer[cut]
	// overran is the number of the last backup that has reached maxPin.
	overran atomic.Int64

	mu       sync.Mutex
	number   int64                            // of the latest backup
	uploaded map[meta.PartitionRef]grownChain // for that one, so that a repeated attempt continues
}

// grownChain is a chain, and that of the last backup from which it has grown. After a claim
// the store may no longer have it.
type grownChain struct {
	base, chain BackupChain
	claimed     int64
}

// cut is a node's state from stepPin on.
type cut struct {
	attempt uint64
	sources []Source
	unpin   []func() // by source; each may be called twice
	pinned  context.Context
	end     context.CancelCauseFunc // of pinned, and so of the pause
	timeout *time.Timer
	resume  atomic.Pointer[func() error]
}

// ServeBackup carries out a step of a backup on this node.
func (t *Tier) ServeBackup(ctx context.Context, req BackupRequest) (resp BackupResponse) {
	var err error
	switch n, c := t.backupNode, t.backupNode.cut.Load(); {
	case req.Step == stepCatchUp:
		err = n.catchUp(ctx, req)
	case req.Step == stepPin:
		err = n.pin(ctx, req)
	case c == nil || c.attempt != req.Attempt:
		err = errAbandoned
	case req.Step == stepPause:
		resp.Ranges, err = c.pause(t.o.Cluster)
	case req.Step == stepResume && c.resume.Load() != nil:
		err = (*c.resume.Load())()
	case req.Step == stepFinish:
		resp.Chains, err = n.finish(ctx, c, req)
	default:
		err = errAbandoned
		c.end(err)
	}
	resp.Fault = asBackupFault(err)
	return resp
}

// catchUp uploads what the chains lack, for as long as each round leaves much less.
func (n *backupNode) catchUp(ctx context.Context, req BackupRequest) error {
	if err := n.t.checkWritable(); err != nil {
		return err
	}
	for before := int64(math.MaxInt64); ; {
		sources, err := n.t.o.Cluster.Sources(ctx, req.Index)
		if err != nil {
			return err
		}
		var lacked atomic.Int64
		err = inParallel(len(sources), backupRequests, func(i int) error {
			bytes, err := n.catchUpWith(ctx, sources[i], req)
			lacked.Add(bytes)
			if errors.Is(err, errOvertaken) || errors.Is(err, errNewLeader) {
				return nil // the last step makes up for it
			}
			return sources[i].fault(err)
		})
		if err != nil || lacked.Load() == 0 || lacked.Load() > before/4*3 {
			return err
		}
		before = lacked.Load()
	}
}

// catchUpWith extends one chain unless it lacks little, and returns how many bytes that takes.
func (n *backupNode) catchUpWith(ctx context.Context, s Source, req BackupRequest) (bytes int64, err error) {
	unpin, err := s.Log.PinSegments(ctx)
	if err != nil {
		return 0, err
	}
	defer unpin()
	w, high := n.writer(s, req), s.Leader.HighWatermark()
	defer n.keep(w, req)
	w.align(chainStart(n.t.o.Image(), s.Partition, s.Log.LogStart()), s.Log.LogEnd())
	if w.chain.End >= high {
		return 0, nil
	}
	if err := w.shrink(ctx); err != nil {
		return 0, err
	}
	if bytes = s.Log.BytesFrom(w.chain.End); bytes < smallObjectBytes {
		return 0, nil
	}
	return bytes, w.extend(ctx, high)
}

// pin begins a cut. It comes before the pause, because it can wait for the disk.
func (n *backupNode) pin(ctx context.Context, req BackupRequest) (err error) {
	n.abandon()
	c := &cut{attempt: req.Attempt}
	if c.sources, err = n.t.o.Cluster.Sources(ctx, req.Index); err != nil {
		return err
	}
	c.pinned, c.end = context.WithCancelCause(context.Background())
	c.timeout = time.AfterFunc(cutTimeout, func() { c.end(errAbandoned) })
	defer func() { // once c.unpin is complete
		context.AfterFunc(c.pinned, func() {
			for _, unpin := range c.unpin {
				unpin()
			}
		})
	}()
	for _, s := range c.sources {
		unpin, err := s.Leader.Pin(ctx)
		if err != nil {
			c.end(err)
			return s.fault(fmt.Errorf("wait for its compaction or retention: %w", err))
		}
		c.unpin = append(c.unpin, sync.OnceFunc(unpin))
	}
	n.cut.Store(c)
	return nil
}

// abandon ends the current cut, if there is one.
func (n *backupNode) abandon() {
	if c := n.cut.Swap(nil); c != nil {
		c.end(errAbandoned)
	}
}

// pause stops all appends until resume, which fails if the pause has ended earlier.
func (c *cut) pause(cluster Cluster) (map[meta.PartitionRef]LogRange, error) {
	paused, end := context.WithTimeoutCause(c.pinned, maxPause, errLongPause)
	c.resume.Store(new(func() error {
		defer end()
		return context.Cause(paused)
	}))
	if err := cluster.Pause(paused); err != nil {
		return nil, err
	}
	ranges := make(map[meta.PartitionRef]LogRange, len(c.sources))
	for _, s := range c.sources {
		ranges[s.Partition] = LogRange{s.Log.LogStart(), s.Log.LogEnd(), s.LeaderEpoch}
	}
	return ranges, nil
}

// finish extends the chains to the cut, and unpins each log as soon as it can.
func (n *backupNode) finish(ctx context.Context, c *cut, req BackupRequest) (map[meta.PartitionRef]BackupChain, error) {
	c.timeout.Stop()
	defer c.end(errAbandoned)
	defer time.AfterFunc(maxPin, func() {
		n.overran.Store(req.Number)
		c.end(errLongPin)
	}).Stop()
	defer context.AfterFunc(ctx, func() { c.end(errAbandoned) })()
	writers := make([]*chainWriter, len(c.sources))
	var behind []int
	for i, s := range c.sources {
		r, wanted := req.Ranges[s.Partition] // unless its topic was deleted before the pause
		writers[i] = n.writer(s, req)
		writers[i].align(r.Start, r.End)
		switch {
		case wanted && !s.leads():
			return nil, s.fault(errNewLeader)
		case writers[i].chain.End < r.End:
			behind = append(behind, i)
		default:
			c.unpin[i]()
		}
	}
	err := inParallel(len(behind), backupRequests, func(i int) error {
		w := writers[behind[i]]
		defer c.unpin[behind[i]]()
		defer n.keep(w, req)
		return w.fault(w.finish(c.pinned, req.Ranges[w.Partition].End))
	})
	chains := make(map[meta.PartitionRef]BackupChain, len(writers))
	for _, w := range writers {
		if _, wanted := req.Ranges[w.Partition]; wanted {
			chains[w.Partition] = w.chain
		}
	}
	return chains, cmp.Or(context.Cause(c.pinned), err)
}

// finish extends the chain up to end, once that is committed.
func (w *chainWriter) finish(ctx context.Context, end int64) error {
	waiting, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	switch err := w.Leader.WaitCommitted(waiting, end); {
	case !w.leads():
		return errNewLeader
	case err != nil:
		return errUncommitted
	}
	return w.extend(ctx, end)
}

// writer returns a chainWriter with all that the node has uploaded for this backup.
func (n *backupNode) writer(s Source, req BackupRequest) *chainWriter {
	w := &chainWriter{Source: s, backups: n.t.backups(), number: req.Number, chain: req.Chains[s.Partition], hurried: n.overran.Load() == req.Number}
	n.mu.Lock()
	defer n.mu.Unlock()
	if p, ok := n.uploaded[s.Partition]; ok && n.number == req.Number && p.base == w.chain && p.claimed == req.Claimed {
		w.chain = p.chain
	}
	return w
}

func (n *backupNode) keep(w *chainWriter, req BackupRequest) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.number != req.Number || n.uploaded == nil {
		n.number, n.uploaded = req.Number, map[meta.PartitionRef]grownChain{}
	}
	n.uploaded[w.Partition] = grownChain{req.Chains[w.Partition], w.chain, req.Claimed}
}

// inParallel calls do with 0 to count-1 on that many goroutines. It begins no call after the first
// error, which it returns.
func inParallel(count, goroutines int, do func(i int) error) error {
	var next atomic.Int64
	var first fault
	var work sync.WaitGroup
	for range min(count, goroutines) {
		work.Go(func() {
			for i := int(next.Add(1)) - 1; i < count && first.get() == nil; i = int(next.Add(1)) - 1 {
				if err := do(i); err != nil {
					first.err.CompareAndSwap(nil, &err)
				}
			}
		})
	}
	work.Wait()
	return first.get()
}
