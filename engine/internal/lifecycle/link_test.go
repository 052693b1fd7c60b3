package lifecycle

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

var (
	errCut     = errors.New("the process was killed")
	errNetwork = &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
)

// A link connects a worker to the log. It can hold all traffic from a chosen step on, which is how
// the log sees a frozen process. A step is a request that writes, the response to one, or a batch
// at a pausing operator.
type link struct {
	log       client.Cluster
	only      kmsg.Request // see holdAtRequest
	restoring bool         // see holdInRestore

	mu       sync.Mutex
	steps    int           // left before it holds; 0 if it is not counting
	holding  chan struct{} // closed while it holds
	released chan struct{} // nil unless it holds
	dead     bool
	down     time.Time // until which it fails as a network does
}

func newLink(log client.Cluster) *link { return &link{log: log, holding: make(chan struct{})} }

// holdAt makes the link hold at that step from now.
func (l *link) holdAt(step int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.steps = step
}

// holdAtRequest is like holdAt for a link without traffic so far, which then counts only the requests of one kind,
// and their responses.
func (l *link) holdAtRequest(kind kmsg.Request, step int) { l.steps, l.only = step, kind }

func (l *link) holdAtCommit(step int) { l.holdAtRequest(new(kmsg.EndTxnRequest), step) }

// holdInRestore is like holdAt for a link without traffic so far. Its steps are then the fetches of the changelog, which
// get one batch each, and their responses. It holds before the first write at the latest.
func (l *link) holdInRestore(step int) { l.steps, l.restoring = step, true }

// isRestoreStep implements holdInRestore for a request.
func (l *link) isRestoreStep(req kmsg.Request, writes bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, fences := req.(*kmsg.InitProducerIDRequest); writes && !fences && !l.dead {
		l.holdLocked()
	}
	fetch, ok := req.(*kmsg.FetchRequest)
	if !ok || len(fetch.Topics) == 0 || fetch.Topics[0].Topic != "p.changelog" {
		return false
	}
	for i := range fetch.Topics[0].Partitions {
		fetch.Topics[0].Partitions[i].PartitionMaxBytes = 1
	}
	return true
}

// hold makes the link hold now.
func (l *link) hold() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holdLocked()
}

func (l *link) holdLocked() {
	if l.steps = 0; l.released == nil {
		l.released = make(chan struct{})
		close(l.holding)
	}
}

// held returns a channel that is closed once the link holds.
func (l *link) held() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.holding
}

func (l *link) isHeld() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.released != nil
}

func (l *link) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.steps = 0; l.released != nil {
		close(l.released)
		l.released, l.holding = nil, make(chan struct{})
	}
}

// cut fails all traffic from now on, including what is being held.
func (l *link) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dead = true
}

// failFor fails all traffic for a time, including what is being held.
func (l *link) failFor(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down = time.Now().Add(d)
}

func (l *link) isDown() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Now().Before(l.down)
}

// pass waits while the link holds, and fails if it is cut or down.
func (l *link) pass(isStep bool) error {
	l.mu.Lock()
	if isStep && l.steps > 0 {
		if l.steps--; l.steps == 0 {
			l.holdLocked()
		}
	}
	released := l.released
	l.mu.Unlock()
	if released != nil {
		<-released
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.dead {
		return errCut
	}
	if time.Now().Before(l.down) {
		return errNetwork
	}
	return nil
}

func (l *link) forward(ctx context.Context, to kmsg.Requestor, req kmsg.Request) (kmsg.Response, error) {
	writes := false
	switch req := req.(type) {
	case *kmsg.ProduceRequest:
		writes = !strings.HasSuffix(req.Topics[0].Topic, topicname.StatusSuffix) // no result depends on a report
	case *kmsg.InitProducerIDRequest:
		// Without a transactional ID it changes nothing, and is never held: its sender holds a mutex, and
		// virtual time would stand still once another goroutine waited for that.
		if writes = req.TransactionalID != nil; !writes {
			return to.Request(ctx, req)
		}
	case *kmsg.TxnOffsetCommitRequest, *kmsg.EndTxnRequest:
		writes = true
	case *kmsg.FetchRequest:
		time.Sleep(rand.N(3 * time.Millisecond)) // so that sources interleave in different ways
	}
	if l.restoring {
		writes = l.isRestoreStep(req, writes)
	}
	if l.only != nil {
		writes = req.Key() == l.only.Key()
	}
	if err := l.pass(writes); err != nil {
		return nil, err
	}
	resp, err := to.Request(ctx, req)
	if err := l.pass(writes); err != nil {
		return nil, err
	}
	return resp, err
}

// Request implements client.Cluster.
func (l *link) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if init, ok := req.(*kmsg.InitProducerIDRequest); ok && init.TransactionalID == nil {
		return l.log.Request(ctx, req) // it fences nobody, and its producer holds a mutex, which would stop virtual time
	}
	return l.forward(ctx, l.log, req)
}

// Broker implements client.Cluster.
func (l *link) Broker(id int32) kmsg.Requestor { return brokerLink{l, l.log.Broker(id)} }

type brokerLink struct {
	link   *link
	broker kmsg.Requestor
}

func (b brokerLink) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return b.link.forward(ctx, b.broker, req)
}
