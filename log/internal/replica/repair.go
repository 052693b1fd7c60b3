package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/storage"
)

const (
	// methodExcerpt takes an excerptRequest and returns an excerptAnswer.
	methodExcerpt = "excerpt"
	// methodVerify takes a meta.PartitionRef, and fails unless the whole replica is intact.
	methodVerify = "verify"

	excerptTimeout = 10 * time.Second
	// verifyTimeout is enough for a replica of some hundred gigabytes.
	verifyTimeout = time.Hour
	// maxExcerptBytes leaves room in a frame for the rest of the answer.
	maxExcerptBytes = peer.MaxFrameBytes - 1<<10

	// DefaultScrubRate, in bytes per second, reads 0.7 TB a day and is a few percent of a slow disk.
	DefaultScrubRate     = 8 << 20
	DefaultScrubInterval = 24 * time.Hour
	// scrubDelay keeps the first scrub from competing with a start.
	scrubDelay = time.Minute
)

// errTooOld is storage.ErrUnfit for a node whose version sends no excerpts.
var errTooOld = fmt.Errorf("%w: its version of millrace cannot send them", storage.ErrUnfit)

type excerptRequest struct {
	Partition   meta.PartitionRef
	First, Next int64
}

type excerptAnswer struct {
	Excerpt storage.Excerpt
	Unfit   string // the reason, if there is no excerpt
}

// repairer fills the holes in this node's replicas from the other replicas, and has the disk
// scrubbed for them. A replica keeps its role meanwhile.
//
// If an in-sync replica has the records but they do not fit, this replica is given up and copied
// again, though only after that one has verified all its batches. Otherwise the hole stays, and
// the repairer keeps trying.
type repairer struct {
	m        *Manager
	reported map[storage.Hole]bool // the holes that the last round has left
	sinceMs  atomic.Int64          // when rounds began to leave any, in Unix time; else 0
}

// scrub reads all replicas once per interval, until ctx ends.
func (rp *repairer) scrub(ctx context.Context) {
	o := &rp.m.o
	for pause := min(scrubDelay, o.ScrubInterval); o.ScrubRate > 0 && wait.For(ctx, pause) == nil; {
		began := time.Now()
		o.Disk.Scrub(ctx, o.ScrubRate)
		pause = o.ScrubInterval - time.Since(began)
	}
}

// run repairs holes as they are found, until ctx ends.
func (rp *repairer) run(ctx context.Context) {
	var again <-chan time.Time // nil while there is no hole
	backoff := wait.Backoff{First: 250 * time.Millisecond, Max: 10 * time.Second}
	for n := 0; ; {
		select {
		case <-rp.m.o.Disk.HoleFound():
			n = 0
		case <-again:
			n++
		case <-ctx.Done():
			return
		}
		again = nil
		if rp.round(ctx) && rp.m.o.Peers != nil {
			again = time.After(backoff.Delay(n))
		}
	}
}

// round tries every hole once, and reports whether there was any.
func (rp *repairer) round(ctx context.Context) (found bool) {
	left, silent := map[storage.Hole]bool{}, map[int32]error{}
	for _, r := range rp.m.all() {
		if r.log == nil || r.lost {
			continue
		}
		for _, h := range r.log.Holes() {
			found = true
			unfit, err := rp.repair(ctx, r, h, silent)
			if ctx.Err() != nil || err != nil && rp.giveUp(ctx, r, h, unfit) {
				break
			}
			if err != nil {
				left[h] = true
				if !rp.reported[h] {
					rp.m.o.Logger.Error(`records are damaged and cannot be read until an intact copy is found; all others can. Check the disk, and see "Data is damaged" in docs/guide/troubleshooting.md`,
						append(describeHole(r, h), "copies", err)...)
				}
			}
		}
	}
	rp.reported = left
	if len(left) == 0 {
		rp.sinceMs.Store(0)
	} else {
		rp.sinceMs.CompareAndSwap(0, time.Now().UnixMilli())
	}
	return found
}

func describeHole(r *local, h storage.Hole) []any {
	return []any{"topic", r.topic.Name, "partition", r.ref.Index, "first_offset", h.First, "last_offset", h.Next - 1,
		"file", h.File, "position", h.Position, "bytes", h.Size, "error", h.Cause}
}

// repair asks the other replicas in turn. If none fills the hole, it returns their errors and the
// in-sync ones that were unfit. silent has the nodes that this round need not wait for again.
func (rp *repairer) repair(ctx context.Context, r *local, h storage.Hole, silent map[int32]error) (unfit []int32, err error) {
	var errs []error
	for _, node := range r.state.Nodes() {
		if node == rp.m.o.NodeID || rp.m.o.Peers == nil {
			continue
		}
		if err = silent[node]; err == nil {
			err = rp.repairFrom(ctx, node, r, h)
		}
		switch {
		case err == nil:
			rp.m.o.Logger.Warn("damaged records were repaired from another replica: check the disk", append(describeHole(r, h), "from", node)...)
			return nil, nil
		case errors.Is(err, peer.ErrNotSent), errors.Is(err, context.DeadlineExceeded):
			silent[node] = err
		case errors.Is(err, storage.ErrUnfit) && r.inSync(node):
			unfit = append(unfit, node)
		}
		errs = append(errs, fmt.Errorf("replica %d: %w", node, err))
	}
	if errs == nil {
		return nil, errors.New("the partition has no other replica")
	}
	return unfit, errors.Join(errs...)
}

func (rp *repairer) repairFrom(ctx context.Context, node int32, r *local, h storage.Hole) error {
	ctx, cancel := context.WithTimeout(ctx, excerptTimeout)
	defer cancel()
	body, err := rp.call(ctx, node, methodExcerpt, codec.Encode(excerptRequest{r.ref, max(h.First, r.log.LogStart()), h.Next}))
	var a excerptAnswer
	if err == nil {
		err = codec.Decode(body, &a)
	}
	switch {
	case err != nil:
		return err
	case a.Unfit != "":
		return fmt.Errorf("%w: %s", storage.ErrUnfit, a.Unfit)
	case !r.inSync(node): // its log may have diverged, so a gap in it proves nothing
		a.Excerpt.Horizon = math.MaxInt64
	}
	return r.log.Repair(h, a.Excerpt)
}

// call is Peers.Call that tells an older node from one that is starting: only the former serves
// methodLogEnds without serving the repairer.
func (rp *repairer) call(ctx context.Context, node int32, method string, request []byte) ([]byte, error) {
	peers := rp.m.o.Peers
	response, err := peers.Call(ctx, node, method, request)
	if !errors.Is(err, peer.ErrNoHandler) {
		return response, err
	}
	if _, err := rp.m.askLogEnds(ctx, node, nil); err != nil {
		return nil, err
	}
	if response, err = peers.Call(ctx, node, method, request); errors.Is(err, peer.ErrNoHandler) {
		err = errTooOld
	}
	return response, err
}

// giveUp has the replica copied again if one of nodes is intact, or is too old to say.
func (rp *repairer) giveUp(ctx context.Context, r *local, h storage.Hole, nodes []int32) bool {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	intact := slices.ContainsFunc(nodes, func(node int32) bool {
		_, err := rp.call(ctx, node, methodVerify, codec.Encode(r.ref))
		now := rp.m.local(r.ref) // that may have taken long
		return (err == nil || errors.Is(err, errTooOld)) && now != nil && now.inSync(node)
	})
	if !intact || !slices.Contains(r.log.Holes(), h) {
		return false
	}
	rp.m.reconciler.damaged(r.log, h)
	return true
}

func (rp *repairer) serveExcerpt(_ context.Context, _ int32, request []byte) ([]byte, error) {
	var req excerptRequest
	if err := codec.Decode(request, &req); err != nil {
		return nil, err
	}
	log, err := rp.logOf(req.Partition)
	if err != nil {
		return nil, err
	}
	e, err := log.Excerpt(req.First, req.Next, maxExcerptBytes)
	if errors.Is(err, storage.ErrUnfit) {
		return codec.Encode(excerptAnswer{Unfit: err.Error()}), nil
	}
	return codec.Encode(excerptAnswer{Excerpt: e}), err
}

func (rp *repairer) serveVerify(ctx context.Context, _ int32, request []byte) ([]byte, error) {
	var ref meta.PartitionRef
	if err := codec.Decode(request, &ref); err != nil {
		return nil, err
	}
	log, err := rp.logOf(ref)
	if err != nil {
		return nil, err
	}
	if holes := log.Holes(); len(holes) > 0 { // the caller asks again and again
		return nil, holes[0]
	}
	return nil, log.Verify(ctx)
}

func (rp *repairer) logOf(ref meta.PartitionRef) (*storage.Log, error) {
	if r := rp.m.local(ref); r != nil && r.log != nil {
		return r.log, nil
	}
	return nil, errors.New("its replica is not open")
}

// Scrubbing returns the scrub's rate in bytes per second, 0 if it is off, and its interval.
func (m *Manager) Scrubbing() (rate int64, interval time.Duration) {
	return max(m.o.ScrubRate, 0), m.o.ScrubInterval
}
