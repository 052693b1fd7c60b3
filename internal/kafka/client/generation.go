package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/wait"
)

// countEvery is how often the group leader checks for new partitions.
const countEvery = time.Minute

// Reasons for the end of a generation, to match against Generation.Err with errors.Is.
var (
	// ErrRebalance: the group is reassigning; Join within the rebalance timeout.
	ErrRebalance = errors.New("the group is rebalancing")
	// ErrSessionExpired: no heartbeat succeeded within the session timeout.
	ErrSessionExpired = errors.New("the group session has expired")
)

// Generation is one generation of a group, with this member's assignment.
type Generation struct {
	GroupMeta
	Assignment
	Leader bool // this member is the group leader

	counts map[string]int32 // partition counts used for the assignment
	fences fenceDoubt       // a copy of the group's, since Confirm can run during a Join

	lost    chan struct{}
	mu      sync.Mutex
	err     error     // guarded by mu; set before lost is closed
	expires time.Time // guarded by mu; a session after the coordinator last answered
}

// Overdue reports whether a session has passed since the coordinator last answered. Unlike Lost, it holds at
// once in a process that wakes from a pause, and also while the member tries to join the next generation.
func (gen *Generation) Overdue() bool {
	gen.mu.Lock()
	defer gen.mu.Unlock()
	return !gen.expires.IsZero() && time.Now().After(gen.expires)
}

func (gen *Generation) extend(until time.Time) {
	gen.mu.Lock()
	defer gen.mu.Unlock()
	gen.expires = until
}

// Lost returns a channel that is closed when the generation ends.
func (gen *Generation) Lost() <-chan struct{} { return gen.lost }

// Err returns nil while the generation is current, and then ErrRebalance,
// ErrSessionExpired, ErrGeneration or ErrFenced. Do not rejoin after ErrFenced.
func (gen *Generation) Err() error {
	gen.mu.Lock()
	defer gen.mu.Unlock()
	return gen.err
}

// end ends the generation. The first reason wins.
func (gen *Generation) end(err error) {
	gen.mu.Lock()
	defer gen.mu.Unlock()
	if gen.err == nil {
		gen.err = err
		close(gen.lost)
	}
}

// Confirm sends a heartbeat now, and returns nil if gen is still current. Any other answer ends
// gen. Confirm may be called concurrently with the other methods.
func (g *Group) Confirm(ctx context.Context, gen *Generation) error {
	err := retry(ctx, nil, func() error {
		if gen.Err() != nil {
			return nil
		}
		err := g.heartbeat(ctx, gen, g.o.SessionTimeout)
		if err != nil && ctx.Err() == nil && (errors.Is(err, ErrRebalance) || !transient(ctx, err)) {
			gen.end(err)
			return nil
		}
		return err
	})
	return cmp.Or(err, gen.Err())
}

// begin makes gen the current generation and starts its heartbeats.
func (g *Group) begin(gen *Generation) {
	gen.lost, gen.expires = make(chan struct{}), time.Now().Add(g.o.SessionTimeout)
	gen.fences = g.fences
	ctx, stop := context.WithCancel(context.Background())
	g.current = gen
	g.stop = stop
	g.done = make(chan struct{})
	g.owned = gen.Partitions
	go func(done chan struct{}) {
		defer close(done)
		g.heartbeats(ctx, gen)
	}(g.done)
}

// endHeartbeats stops the current generation's heartbeats and waits for them. It clears
// the member id if the coordinator no longer knows it.
func (g *Group) endHeartbeats() {
	if g.current == nil {
		return
	}
	g.stop()
	<-g.done
	// After ErrSessionExpired the coordinator may only have been unreachable; the next join tells.
	if err := g.current.Err(); err != nil && !errors.Is(err, ErrRebalance) && !errors.Is(err, ErrSessionExpired) {
		g.owned = nil
		if errors.Is(err, kerr.UnknownMemberID) {
			g.member = ""
		}
	}
	g.current.end(ErrClosed)
	g.current = nil
}

// heartbeats runs until ctx ends or the member is out of the group.
func (g *Group) heartbeats(ctx context.Context, gen *Generation) {
	answered, counted := time.Now(), time.Now()
	for wait.For(ctx, wait.ToTick(g.o.Heartbeat)) == nil {
		err := g.heartbeat(ctx, gen, time.Until(answered.Add(g.o.SessionTimeout)))
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			answered = time.Now()
		case errors.Is(err, ErrRebalance):
			answered = time.Now()
			gen.end(err)
		case !transient(ctx, err):
			gen.end(err)
			return
		case time.Since(answered) >= g.o.SessionTimeout:
			gen.end(fmt.Errorf("group %s: %w (last: %w)", g.o.Group, ErrSessionExpired, err))
			return
		}
		gen.extend(answered.Add(g.o.SessionTimeout))
		if gen.Leader && time.Since(counted) >= countEvery {
			counted = time.Now()
			if g.changed(ctx, gen) {
				gen.end(fmt.Errorf("group %s: partitions were added: %w", g.o.Group, ErrRebalance))
			}
		}
	}
}

func (g *Group) heartbeat(ctx context.Context, gen *Generation, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, max(timeout, g.o.Heartbeat))
	defer cancel()
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group = gen.Group
	req.Generation = gen.GroupMeta.Generation
	req.MemberID = gen.Member
	req.InstanceID = optional(gen.Instance)
	resp, err := req.RequestWith(ctx, g.c.cluster)
	if err != nil {
		return err
	}
	if resp.ErrorCode == kerr.RebalanceInProgress.Code {
		return fmt.Errorf("group %s: %w", g.o.Group, ErrRebalance)
	}
	return brokerError(gen.fences.ofHeartbeat(resp.ErrorCode), nil, "heartbeat in group %s", g.o.Group)
}
