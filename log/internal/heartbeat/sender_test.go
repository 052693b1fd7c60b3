package heartbeat

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
)

// cluster is what the Sender of node 1 sees of its node, the controller and node 2.
type cluster struct {
	*Sender
	clock Clock

	mu                          sync.Mutex
	image                       *meta.Image
	heard                       int
	hangs, leaderless, clockOff bool
	failure                     error
}

// run starts a Sender on fake time and waits until its node is unfenced.
func run(t *testing.T, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{image: meta.NewImage()}
		c.commit(&meta.Broker{NodeID: 1, Fenced: true}, &meta.Broker{NodeID: 2})
		c.Sender = Start(Options{NodeID: 1, BrokerEpoch: 1, Meta: c, Send: c.send, Clock: &c.clock, Logger: slog.New(slog.DiscardHandler),
			Backlog: func(ctx context.Context, _ uint64) (int, int64) { <-ctx.Done(); return 0, 0 }, // holds nothing up
			Health: func() (_ meta.Health, err error) {
				c.locked(func() { err = c.failure })
				return meta.Health{}, err
			}})
		defer c.Close()
		if err := c.AwaitUnfenced(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		test(t, c)
	})
}

func (c *cluster) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *cluster) commit(records ...meta.Record) {
	c.image, _ = c.image.Apply(c.image.Index()+1, records)
}

func (c *cluster) Image() (im *meta.Image) {
	c.locked(func() { im = c.image })
	return im
}

func (c *cluster) Watch() (<-chan struct{}, func()) { return nil, func() {} }

func (c *cluster) Quorum() (q quorum.Quorum) {
	c.locked(func() {
		if !c.leaderless {
			q.Leader = 1
		}
	})
	return q
}

func (c *cluster) send(ctx context.Context, h meta.Heartbeat) (r meta.HeartbeatResponse, _ error) {
	var hangs bool
	c.locked(func() {
		c.heard++
		if hangs, r.ClockTrusted = c.hangs, !c.clockOff; !hangs {
			c.commit(&meta.BrokerChange{NodeID: 1, Draining: h.Stopping})
		}
	})
	if hangs {
		<-ctx.Done()
	}
	return r, ctx.Err()
}

// heardWithin changes the cluster and counts the heartbeats of the time that follows.
func (c *cluster) heardWithin(span time.Duration, change func()) (heard int) {
	c.locked(func() { c.heard = 0; change() })
	time.Sleep(span)
	c.locked(func() { heard = c.heard })
	return heard
}

func TestDrain(t *testing.T) {
	for name, want := range map[string]struct {
		change          func(*cluster)
		takes           time.Duration
		fails, draining bool
	}{
		"hands over":       {change: func(*cluster) {}, takes: 100 * time.Millisecond, draining: true},
		"nobody else up":   {change: func(c *cluster) { c.commit(&meta.BrokerChange{NodeID: 2, Fenced: true}) }},
		"no majority":      {change: func(c *cluster) { c.hangs, c.leaderless = true, true }, fails: true},
		"controller hangs": {change: func(c *cluster) { c.hangs = true }, takes: DrainTimeout, fails: true},
	} {
		run(t, func(t *testing.T, c *cluster) {
			c.locked(func() { want.change(c) })
			start := time.Now()
			err := c.Drain(t.Context())
			if took := time.Since(start); took > want.takes || (err != nil) != want.fails || c.Image().Broker(1).Draining != want.draining {
				t.Errorf("%s: %v after %v, %+v", name, err, took, c.Image().Broker(1))
			}
		})
	}
}

func TestHangingHeartbeatIsRepeatedWithinTheSession(t *testing.T) {
	run(t, func(t *testing.T, c *cluster) {
		if heard := c.heardWithin(5*time.Second, func() { c.hangs = true }); heard < 3 || c.Status().Silence < 5*time.Second {
			t.Errorf("%d heartbeats, %+v", heard, c.Status())
		}
	})
}

func TestFailedNodeHandsOverAndFallsSilent(t *testing.T) {
	run(t, func(t *testing.T, c *cluster) {
		if heard := c.heardWithin(time.Minute, func() { c.failure = errors.New("sync failed") }); heard != 1 || !c.Image().Broker(1).Draining {
			t.Errorf("%d heartbeats, %+v", heard, c.Image().Broker(1))
		}
	})
}

func TestClock(t *testing.T) {
	run(t, func(t *testing.T, c *cluster) {
		if new(Clock).Trusted(time.Now()) {
			t.Error("trusted before any verdict")
		}
		if c.clock.Trusted(time.Now().AddDate(1, 0, 0)) {
			t.Error("trusted after a jump between two heartbeats")
		}
		if c.heardWithin(5*time.Minute, func() { c.hangs = true }); !c.clock.Trusted(time.Now()) {
			t.Error("a steady clock is not trusted without a controller")
		}
		if c.heardWithin(5*time.Second, func() { c.hangs, c.clockOff = false, true }); c.clock.Trusted(time.Now()) {
			t.Error("trusted against the verdict")
		}
	})
}
