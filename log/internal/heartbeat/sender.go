// Package heartbeat is a node's side of its session with the controller. A Sender keeps the
// node unfenced, reports its health and asks for a controlled shutdown:
//
//	s := heartbeat.Start(options) // once the partitions are open
//	defer s.Close()
//	err := s.AwaitUnfenced(ctx)
//	...
//	err = s.Drain(ctx) // before the partitions close
//
// The controller takes all decisions; the node learns them from its metadata image.
package heartbeat

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
)

// DrainTimeout bounds a controlled shutdown.
const DrainTimeout = 30 * time.Second

// Metadata is the part of *meta.Meta that a Sender reads.
type Metadata interface {
	Image() *meta.Image
	Watch() (changed <-chan struct{}, stop func())
	Quorum() quorum.Quorum
}

// Options configures a Sender. All fields except Timing are required.
type Options struct {
	NodeID      int32
	BrokerEpoch int64
	Timing      meta.Timing
	Meta        Metadata
	// Send takes a heartbeat to the controller.
	Send func(context.Context, meta.Heartbeat) (meta.HeartbeatResponse, error)
	// Health must not block, least of all on the disk. An error means that the node has failed
	// for good: it hands over its partitions and falls silent.
	Health func() (meta.Health, error)
	// Backlog measures the replicas that are catching up, as of an image's index or later. It
	// may be slow: no heartbeat waits for it.
	Backlog func(ctx context.Context, index uint64) (partitions int, bytes int64)
	// Clock receives the controller's verdicts.
	Clock  *Clock
	Logger *slog.Logger
}

// Status is the state of a node's session.
type Status struct {
	// Silence is the time since the controller last answered.
	Silence time.Duration
	// HeartbeatResponse is that answer.
	meta.HeartbeatResponse
}

// Sender sends a node's heartbeats, one at a time. It is safe for concurrent use.
type Sender struct {
	o        Options
	stopping atomic.Bool
	wake     chan struct{} // asks for a heartbeat ahead of time
	stop     context.CancelFunc
	work     sync.WaitGroup
	latest   atomic.Pointer[answer]

	backlogPartitions, backlogBytes atomic.Int64

	// Owned by run: the conditions that were logged and have not ended.
	cutOff, clockOff bool
}

type answer struct {
	at time.Time
	meta.HeartbeatResponse
}

// Start starts sending heartbeats. From then on the node may be elected.
func Start(o Options) *Sender {
	o.Timing = o.Timing.WithDefaults()
	ctx, stop := context.WithCancel(context.Background())
	s := &Sender{o: o, wake: make(chan struct{}, 1), stop: stop}
	s.latest.Store(&answer{at: time.Now()})
	s.work.Go(func() { s.run(ctx) })
	s.work.Go(func() { s.measureBacklog(ctx) })
	return s
}

// AwaitUnfenced returns once the node's own image shows it unfenced.
func (s *Sender) AwaitUnfenced(ctx context.Context) error {
	return s.await(ctx, func(im *meta.Image) (bool, error) {
		b := im.Broker(s.o.NodeID)
		if b != nil && b.Epoch != s.o.BrokerEpoch {
			return false, fmt.Errorf("another process has registered as node %d: stop the one that runs on a copy of the data directory", s.o.NodeID)
		}
		_, err := s.o.Health()
		return b == nil || !b.Fenced, err // a node that was just retired must stay for its vote
	})
}

// Status returns the state of the session.
func (s *Sender) Status() Status {
	a := s.latest.Load()
	return Status{time.Since(a.at), a.HeartbeatResponse}
}

// Drain has the controller give the node's partitions to other replicas that are in sync, and
// returns once the node's image shows that. It does not wait for replicas to catch up, nor for
// a quorum without a leader. After an error the node can still stop, as if it had crashed.
func (s *Sender) Drain(ctx context.Context) error {
	if err := ctx.Err(); err != nil || s.drained(s.o.Meta.Image()) {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, DrainTimeout, errors.New("the controller does not answer"))
	defer cancel()
	s.stopping.Store(true)
	return s.await(ctx, func(im *meta.Image) (bool, error) {
		if s.drained(im) {
			return true, nil
		}
		return false, s.o.Meta.Quorum().Err()
	})
}

// Close stops the heartbeats. It may be called twice.
func (s *Sender) Close() {
	s.stop()
	s.work.Wait()
}

// drained reports whether the node has nothing to hand over, or nobody to hand it to.
func (s *Sender) drained(im *meta.Image) bool {
	if b := im.Broker(s.o.NodeID); b == nil || b.Epoch != s.o.BrokerEpoch || b.Fenced || b.Draining {
		return true
	}
	for b := range im.Brokers() {
		if b.NodeID != s.o.NodeID && !b.Fenced && !b.Draining {
			return false
		}
	}
	return true
}

// await sends heartbeats in quick succession until done returns true or an error.
func (s *Sender) await(ctx context.Context, done func(*meta.Image) (bool, error)) error {
	changed, stop := s.o.Meta.Watch()
	defer stop()
	for {
		if ok, err := done(s.o.Meta.Image()); ok || err != nil {
			return err
		}
		mailbox.Notify(s.wake)
		select {
		case <-changed:
		case <-time.After(s.o.Timing.HeartbeatInterval / 5):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (s *Sender) run(ctx context.Context) {
	ticker := time.NewTicker(s.o.Timing.HeartbeatInterval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		im := s.o.Meta.Image()
		health, failure := s.o.Health()
		if im.Retired(s.o.NodeID) || failure != nil && s.drained(im) {
			return
		}
		health.BacklogPartitions, health.BacklogBytes = int(s.backlogPartitions.Load()), s.backlogBytes.Load()
		s.send(ctx, meta.Heartbeat{NodeID: s.o.NodeID, BrokerEpoch: s.o.BrokerEpoch, Applied: im.Index(),
			Stopping: s.stopping.Load() || failure != nil, Health: health})
		select {
		case <-ticker.C:
		case <-s.wake:
		case <-ctx.Done():
		}
	}
}

// measureBacklog keeps the backlog up to date. Measuring visits every replica, so it rests while
// there is no backlog: one can only begin with a change of the metadata.
func (s *Sender) measureBacklog(ctx context.Context) {
	var measured uint64
	for {
		if index := s.o.Meta.Image().Index(); index != measured || s.backlogPartitions.Load() > 0 {
			partitions, bytes := s.o.Backlog(ctx, index)
			s.backlogPartitions.Store(int64(partitions))
			s.backlogBytes.Store(bytes)
			measured = index
		}
		if wait.For(ctx, 2*s.o.Timing.HeartbeatInterval) != nil {
			return
		}
	}
}

func (s *Sender) send(ctx context.Context, h meta.Heartbeat) {
	// A heartbeat that hangs must leave time for others before the session ends.
	ctx, cancel := context.WithTimeout(ctx, s.o.Timing.SessionTimeout/3)
	defer cancel()
	sent := time.Now()
	h.TimeMs = sent.UnixMilli()
	response, err := s.o.Send(ctx, h)
	logger := s.o.Logger
	if err != nil {
		if !s.cutOff && s.Status().Silence >= s.o.Timing.SessionTimeout && !errors.Is(ctx.Err(), context.Canceled) {
			s.cutOff = true
			logger.Warn("the controller does not answer this node's heartbeats", "error", err)
		}
		return
	}
	if s.cutOff {
		s.cutOff = false
		logger.Info("the controller answers again", "after", s.Status().Silence.Round(time.Second))
	}
	s.latest.Store(&answer{time.Now(), response})
	s.o.Clock.judge(sent, response.ClockTrusted)
	switch {
	case !s.clockOff && response.ClockOffset.Abs() > meta.MaxClockOffset:
		s.clockOff = true
		logger.Warn("this node's clock disagrees with the others, so it deletes nothing by age: synchronize the clocks",
			"ahead_by", response.ClockOffset.Round(time.Second))
	case s.clockOff && response.ClockTrusted:
		s.clockOff = false
		logger.Info("this node's clock agrees with the others again")
	}
}
