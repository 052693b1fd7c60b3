package tier

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
)

const simPeriod = 2 * time.Second

var errSimLost = errors.New("the request or its answer was lost")

// ownerSim is one bucket and the copies of a cluster, in virtual time. Each node writes and deletes
// whenever its Tier lets it.
type ownerSim struct {
	t    *testing.T
	seed uint64
	late sync.WaitGroup // requests that their senders have given up

	mu       sync.Mutex // also guards the clusters' fields
	rng      *rand.Rand
	flaky    bool
	objects  map[string][]byte
	clusters []*simCluster
	writer   *simCluster // the sender of the last write or deletion
}

type simCluster struct {
	*ownerSim
	name   int
	size   int32
	period time.Duration
	stop   func()

	image      *meta.Image
	controller int32
	blocked    string // "put" or "list": those requests for markers fail; "answer": listings are old when they arrive
	replaced   bool   // another cluster has written after this one
	writes     int
	nodes      []*Tier
}

func (s *ownerSim) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *ownerSim) intN(n int) (i int) {
	s.locked(func() { i = s.rng.IntN(n) })
	return i
}

func (s *ownerSim) upTo(d time.Duration) time.Duration {
	return time.Duration(s.intN(int(d/time.Microsecond))) * time.Microsecond
}

func (s *ownerSim) failf(format string, args ...any) {
	if !s.t.Failed() {
		s.t.Errorf("seed %d: %s", s.seed, fmt.Sprintf(format, args...))
	}
}

// send runs a request under the lock. On a flaky network it may be lost, late or unanswered.
func (s *ownerSim) send(ctx context.Context, request func()) error {
	fate := s.intN(60)
	s.locked(func() {
		if !s.flaky {
			fate = -1
		}
	})
	delay := s.upTo(simPeriod / 20)
	switch fate {
	case 0:
		return errSimLost
	case 1:
		s.late.Go(func() {
			time.Sleep(s.upTo(8 * simPeriod))
			s.locked(request)
		})
		return errSimLost
	case 2:
		delay = s.upTo(6 * simPeriod)
	}
	if err := wait.For(ctx, s.upTo(simPeriod/20)); err != nil {
		return err
	}
	s.locked(request)
	if fate == 3 {
		return errSimLost
	}
	return wait.For(ctx, delay)
}

// copy returns a stopped cluster with c's metadata.
func (c *simCluster) copy() *simCluster {
	c.mu.Lock()
	defer c.mu.Unlock()
	d := &simCluster{ownerSim: c.ownerSim, name: len(c.clusters), size: c.size, period: c.period, image: c.image, stop: func() {}}
	c.clusters = append(c.clusters, d)
	return d
}

// commit requires mu.
func (c *simCluster) commit(records ...meta.Record) {
	im, err := c.image.Apply(c.image.Index()+1, records)
	if err != nil {
		panic(err)
	}
	c.image = im
}

// start starts all nodes, after a clean stop or after a crash.
func (c *simCluster) start(clean bool) {
	c.stop()
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	c.stop = func() {
		cancel()
		work.Wait()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = nil
	for id := range c.size {
		b := &meta.Broker{NodeID: id, PreviousEpoch: -1}
		if clean {
			b.PreviousEpoch = c.image.Broker(id).Epoch
		}
		c.commit(b)
		t := c.newNode(c.image.Broker(id))
		c.nodes = append(c.nodes, t)
		work.Go(func() {
			t.Check(ctx)
			t.watchStore(ctx)
		})
		work.Go(func() {
			for wait.For(ctx, c.upTo(simPeriod/2)) == nil {
				_ = t.store.putText(ctx, "records", "x")
				_ = t.store.delete(ctx, "records")
				_ = t.o.CatchUp(ctx) // so its metadata lags
			}
		})
	}
}

func (c *simCluster) newNode(b *meta.Broker) *Tier {
	known := c.image
	return New(Options{
		Store: c, NodeID: b.NodeID, Alone: c.size == 1, Interval: c.period, Logger: slog.New(slog.DiscardHandler),
		Broker: func() *meta.Broker { return b },
		Image: func() (im *meta.Image) {
			c.locked(func() { im = known })
			return im
		},
		Controls: func() (controls bool) {
			c.locked(func() { controls = c.controller == b.NodeID })
			return controls
		},
		CatchUp: func(ctx context.Context) error { return c.send(ctx, func() { known = c.image }) },
		Ask: func(ctx context.Context, body meta.RequestBody) error {
			return c.send(ctx, func() {
				if ctx.Err() == nil { // a stopped cluster commits nothing
					c.decide(body)
					known = c.image
				}
			})
		},
	})
}

func (c *simCluster) decide(body meta.RequestBody) {
	switch req := body.(type) {
	case meta.AdvanceMarker:
		c.commit(req.Records(c.image)...)
	case meta.ClaimTier:
		if im, err := c.image.Claimed(req); err == nil {
			c.image, c.replaced = im, false
		}
	}
}

// request checks that the bucket's log never returns to an earlier writer, and sends the request.
func (c *simCluster) request(ctx context.Context, op, key string, request func()) (err error) {
	c.locked(func() {
		if strings.Contains(key, "/marker/") {
			if c.blocked == op {
				err = errSimLost
			}
			return
		}
		if c.replaced {
			c.failf("cluster %d writes again after cluster %d", c.name, c.writer.name)
		}
		if c.writer != nil && c.writer != c {
			c.writer.replaced = true
		}
		c.writer = c
		c.writes++
	})
	if err != nil {
		return err
	}
	return c.send(ctx, request)
}

func (c *simCluster) Put(ctx context.Context, key string, _ int64, _ uint32, open func() io.Reader) error {
	content, _ := io.ReadAll(open())
	return c.request(ctx, "put", key, func() {
		if forgotten := c.flaky && c.rng.IntN(30) == 0; !forgotten {
			c.objects[key] = content
		}
	})
}

func (c *simCluster) Delete(ctx context.Context, key string) error {
	return c.request(ctx, "delete", key, func() { delete(c.objects, key) })
}

func (c *simCluster) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	var content []byte
	if err := c.request(ctx, "get", key, func() { content = c.objects[key] }); err != nil {
		return err
	}
	if content == nil {
		return fs.ErrNotExist
	}
	copy(p, content[off:])
	return nil
}

func (c *simCluster) List(ctx context.Context, prefix string, found func(string, int64)) error {
	sizes := map[string]int{}
	slow := false
	err := c.request(ctx, "list", prefix, func() {
		slow = c.blocked == "answer"
		for key, content := range c.objects {
			sizes[key] = len(content)
		}
	})
	if err == nil && slow {
		err = wait.For(ctx, 6*simPeriod)
	}
	if err != nil {
		return err
	}
	for key, size := range sizes {
		if strings.HasPrefix(key, prefix) {
			found(key, int64(size))
		}
	}
	return nil
}

func (c *simCluster) String() string { return "bucket" }
