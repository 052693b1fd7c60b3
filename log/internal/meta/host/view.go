package host

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
)

// How long the loop may be blocked before the node withdraws. A leader has been replaced by
// then. A follower's heartbeats first report the stuck disk, which moves its partitions sooner
// than silence would.
const (
	leaderStallTicks   = 3 * quorum.ElectionTicks
	followerStallTicks = 7 * quorum.ElectionTicks
)

// view is the state of a Member that its loop publishes to other goroutines. It is immutable.
type view struct {
	quorum.Quorum
	image     *meta.Image
	leading   bool // the controller has been sent its Lead
	soleVoter bool
	confirmed uint64 // see Member.Confirmed
}

// signal wakes all goroutines that wait for the next event. The zero value is ready.
type signal struct {
	mu sync.Mutex
	ch chan struct{}
}

func (s *signal) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

func (s *signal) fire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}

// publish replaces the view. It runs on the loop's goroutine.
func (l *loop) publish() {
	m := l.member
	v := &view{Quorum: m.Quorum(), image: m.Image(), leading: m.Leading(), soleVoter: m.SoleVoter(), confirmed: m.Confirmed()}
	l.log.WaitForSpace(len(v.Members) > 1)
	old := l.view.Swap(v)
	if old == nil {
		return
	}
	if v.image != old.image || v.Leader != old.Leader || v.leading != old.leading || v.confirmed != old.confirmed {
		l.changed.fire()
	}
	if len(v.Members) > 1 || len(old.Members) > 1 {
		l.logChanges(old, v)
	}
}

// quorum returns the published view, without a leader if the loop is stalled.
func (l *loop) quorum() quorum.Quorum {
	q := l.view.Load().Quorum
	if l.stalled.Load() {
		q.Leader = 0
		q.LeaderNode = -1
		q.Stalled = true
		q.DiskFull = l.log.Waiting()
	}
	return q
}

func (l *loop) logChanges(old, v *view) {
	if !slices.Equal(old.Voters, v.Voters) || len(old.Members) != len(v.Members) {
		l.logger.Info("the members of the metadata quorum changed", "voters", v.Nodes(true), "learners", v.Nodes(false))
	}
	if v.LeaderNode >= 0 {
		l.lastLed = l.ticks
	}
	switch {
	case v.LeaderNode >= 0 && (v.Term != l.loggedTerm || l.loggedMinority):
		l.loggedTerm, l.loggedMinority = v.Term, false
		l.logger.Info("the metadata quorum has a leader", "leader", v.LeaderNode, "term", v.Term)
	case l.ticks-l.lastLed <= quorum.SilenceTicks: // new voters may first hear each other in the election
	case l.loggedTerm > 0 && !l.loggedMinority && !l.closing.Load():
		if err := v.CheckMajority(); err != nil {
			l.loggedMinority = true
			l.logger.Error("metadata changes and partition elections are suspended", "error", err)
		}
	}
}

// await returns nil once done returns true. It calls done after every change of the image or
// the leader, and once a tick.
func (l *loop) await(ctx context.Context, done func() bool) error {
	for {
		changed := l.changed.next()
		if done() {
			return nil
		}
		select {
		case <-changed:
		case <-time.After(l.opts.tick):
		case <-l.failed:
			return l.failure
		case <-l.stop:
			return ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// watchdog withdraws the node while the loop is blocked in a write. The goroutine that syncs
// also ticks raft, so a leader with a stuck disk would never notice that it was replaced. It
// counts its own ticks, so a pause of the whole process is not a stall.
func (l *loop) watchdog() {
	ticker := time.NewTicker(l.opts.tick)
	defer ticker.Stop()
	var last *view
	for blocked := 0; ; {
		select {
		case <-ticker.C:
		case <-l.failed:
			return
		case <-l.stop:
			return
		}
		// Every turn of the loop publishes a new view.
		if v := l.view.Load(); v != last || len(v.Members) < 2 {
			last, blocked = v, 0
			if l.stalled.Swap(false) {
				l.logger.Info("the metadata log is writable again; this node returns to the quorum")
			}
		} else if blocked++; v.leading && blocked == leaderStallTicks || !v.leading && blocked == followerStallTicks {
			l.stalled.Store(true)
			l.controller.Deliver(meta.Resign{})
			l.resigned.Store(true) // after the Resign, so that the next Lead follows it
			l.logger.Error("this node stops its heartbeats until it can write metadata again", "error", l.quorum().Err())
		}
	}
}
