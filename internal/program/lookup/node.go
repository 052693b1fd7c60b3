package lookup

import (
	"container/list"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

// node is what all instances of a lookup share in one process. It outlives an abort.
//
// A repeated epoch that had to make all its calls again might never end, for instance under a rate limit. So an
// answer's age is measured up to the first attempt at the open epoch, not up to now.
//
// Invariants:
//
//  1. A key has at most one call in flight in a session.
//  2. At most concurrency calls make attempts, or wait between them.
//  3. The cache holds no outage, and nothing that the end of a session has caused.
type node struct {
	Service
	notFound, onOutage          string
	concurrency                 int
	timeout, retryFor, cacheFor time.Duration

	health  health
	stuck   atomic.Int64 // attempts that have ignored the end of their context
	stuckIn atomic.Value // the program's stack lines of the first such attempt

	mu      sync.Mutex
	cache   cache
	session *session // nil while no instance is open
}

// session is the client and the calls of the instances that are open together.
type session struct {
	*node
	client   Client
	logger   *slog.Logger
	attempts *operators.Counter
	ctx      context.Context // of all calls
	cancel   context.CancelFunc
	calls    sync.WaitGroup
	slots    chan struct{}

	users    int              // guarded by mu
	inFlight map[string]*call // guarded by mu
}

// call is a request with all its attempts. The fields after done are set before it is closed.
type call struct {
	key      string
	done     chan struct{}
	answer   Answer
	err      error
	outage   bool // err is no verdict on the request
	finished time.Time
}

func newNode(c spec.Config, s Service) *node {
	return &node{
		Service: s, notFound: c.Get("not_found").Text, onOutage: c.Get("on_outage").Text, concurrency: int(c.Get("concurrency").Int),
		timeout: c.Get("timeout").Duration, retryFor: c.Get("retry_for").Duration, cacheFor: c.Get("cache_for").Duration,
		cache: cache{limit: c.Get("cache_size").Int, byKey: map[string]*list.Element{}},
	}
}

// join returns the session, which the caller must leave.
func (n *node) join(ctx *operators.Context, dir string) (*session, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.session == nil {
		client, err := n.Connect(dir, n.concurrency) // no call waits for the lock meanwhile
		if err != nil {
			return nil, err
		}
		s := &session{node: n, client: client, logger: ctx.Log(), attempts: ctx.Counter("calls"), slots: make(chan struct{}, n.concurrency), inFlight: map[string]*call{}}
		s.ctx, s.cancel = context.WithCancel(context.Background())
		n.session = s
	}
	n.session.users++
	return n.session, nil
}

// leave ends the calls and waits for them, if no other instance uses the session.
func (s *session) leave() {
	s.mu.Lock()
	s.users--
	last := s.users == 0
	if last {
		s.session = nil
	}
	s.mu.Unlock()
	if !last {
		return
	}
	s.cancel()
	s.calls.Wait()
	if s.client.Close != nil {
		s.client.Close()
	}
}

// find returns the call that answers a key, if one is in flight or has finished since notBefore.
func (s *session) find(key []byte, notBefore time.Time) *call {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.findLocked(key, notBefore)
}

func (s *session) findLocked(key []byte, notBefore time.Time) *call {
	if c := s.cache.get(key, notBefore); c != nil {
		return c
	}
	return s.inFlight[string(key)]
}

// start starts the call of a row, unless another instance has done so since find.
func (s *session) start(key []byte, notBefore time.Time, args []arrow.Array, row int) (*call, error) {
	do, err := s.client.Request(args, row)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.findLocked(key, notBefore); c != nil {
		return c, nil
	}
	c := &call{key: string(key), done: make(chan struct{})}
	s.inFlight[c.key] = c
	s.calls.Go(func() {
		s.run(c, do)
		s.finish(c)
	})
	return c, nil
}

func (s *session) finish(c *call) {
	c.finished = time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.inFlight, c.key)
	if !c.outage {
		s.cache.put(c)
	}
	close(c.done)
}
