package host

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
	"github.com/millrace/millrace/log/internal/peer"
)

// The methods that members call on each other.
const (
	methodRequest = "controller"
	methodUrgent  = "controller-urgent"
	methodQuorum  = "quorum"
)

const (
	// majorityTicks is how long a request waits while no majority is reachable, and leaderTicks
	// how long it waits otherwise. Both end before the 30 s of Kafka's clients, so that users
	// see the reason.
	majorityTicks = 5 * quorum.ElectionTicks
	leaderTicks   = 20 * quorum.ElectionTicks
	// graceTicks is how long a request still waits for a leader that was replaced.
	graceTicks = quorum.ElectionTicks / 2
)

// Ask sends a request to the controller, on whichever node it runs, and returns the response
// once m's image reflects it. An *Error means that nothing changed; after any other error the
// outcome is unknown.
func Ask[T any](ctx context.Context, m *Meta, body meta.RequestBody) (T, error) {
	response, err := m.ask(ctx, body)
	if err != nil || response == nil {
		var none T
		return none, err
	}
	return response.(T), nil
}

// inDoubtError reports a request whose outcome is unknown. Clients see REQUEST_TIMED_OUT.
type inDoubtError struct{ cause error }

func (e inDoubtError) Error() string {
	return fmt.Sprintf("the change was not confirmed and may still happen: %v", e.cause)
}

func (inDoubtError) Unwrap() error { return kerr.RequestTimedOut }

var errLeaderLost = errors.New("lost contact with the leader of the metadata quorum")

// ask takes a request to the controller. The broker that received it has already authorized it,
// so the typed request travels rather than Kafka's Envelope.
//
//  1. A request is sent again only if it is known to have changed nothing, or is idempotent.
//  2. A forwarded request is never forwarded again.
//  3. The caller reads its own write: the answer waits for the local image.
//  4. No request waits indefinitely for a lost leader or a missing majority.
//  5. A node whose log is stalled sends nothing, so the controller fences it.
func (m *Meta) ask(ctx context.Context, body meta.RequestBody) (any, error) {
	if m.opts.Peers == nil {
		return m.local(ctx, body)
	}
	var (
		response any
		index    uint64
		err      error
		inDoubt  bool
	)
	if gaveUp := m.retry(ctx, func() bool {
		response, index, err = m.attempt(ctx, body)
		if errors.Is(err, kerr.NotController) || errors.Is(err, peer.ErrNotSent) {
			return false
		}
		if _, rejected := err.(*meta.Error); err == nil || rejected {
			return true
		}
		inDoubt = true
		return !meta.Idempotent(body)
	}); gaveUp != nil {
		err = gaveUp
	}
	if err != nil && inDoubt && !errors.Is(err, ErrClosed) {
		if reason := m.Quorum().CheckMajority(); reason != nil {
			err = reason
		}
		return nil, inDoubtError{err}
	}
	if !meta.Urgent(body) {
		if late := m.retry(ctx, func() bool { return m.Image().Index() >= index }); late != nil && err == nil {
			return nil, inDoubtError{late}
		}
	}
	return response, err
}

// retry calls try until it succeeds, whenever the quorum or the image has changed and once a
// tick. If that takes too long, it returns an *Error with the reason.
func (m *Meta) retry(ctx context.Context, try func() bool) error {
	start, done := time.Now(), false
	err := m.loop.await(ctx, func() bool {
		if done = try(); done {
			return true
		}
		q, waited := m.Quorum(), time.Since(start)/m.opts.tick
		return waited >= leaderTicks || waited >= majorityTicks && (q.DiskFull || q.CheckMajority() != nil)
	})
	switch reason := m.Quorum().Err(); {
	case done:
		return nil
	case reason != nil && (err == nil || errors.Is(err, context.DeadlineExceeded)):
		return meta.Errorf(kerr.RequestTimedOut, "%v", reason)
	case err == nil:
		return meta.Errorf(kerr.RequestTimedOut, "the leader of the metadata quorum does not answer: check the network between the nodes")
	}
	return err
}

// persist repeats a step of the node's start for as long as it times out, and reports why.
func (m *Meta) persist(ctx context.Context, step func() error) error {
	if reason := m.Quorum().Err(); reason != nil {
		m.opts.Waiting(reason.Error()) // too early to log: most starts begin like this
	}
	var err error
	var reported string
	stopped := m.loop.await(ctx, func() bool {
		if err = step(); !errors.Is(err, kerr.RequestTimedOut) {
			return true
		}
		if reason := err.Error(); reason != reported && ctx.Err() == nil {
			reported = reason
			m.opts.Logger.Warn("waiting for the metadata quorum", "reason", reason)
			m.opts.Waiting(reason)
		}
		return false
	})
	if stopped != nil {
		return fmt.Errorf("%v: %w", err, stopped)
	}
	return err
}

// attempt sends a request to the current leader once. index is what the local image must reach.
func (m *Meta) attempt(ctx context.Context, body meta.RequestBody) (response any, index uint64, err error) {
	q := m.Quorum()
	local := q.Leader == m.opts.Directory.RaftID()
	if !local && q.LeaderNode < 0 {
		return nil, 0, peer.ErrNotSent
	}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watcher.Go(func() { cancel(m.awaitLoss(ctx, q.Leader)) })
	if local {
		response, err = m.local(ctx, body)
	} else {
		response, index, err = m.remote(ctx, q.LeaderNode, body)
	}
	if errors.Is(err, context.Canceled) && !errors.Is(err, peer.ErrNotSent) && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return response, index, err
}

// awaitLoss returns when a member has not been the leader for graceTicks, or ctx or m has ended.
func (m *Meta) awaitLoss(ctx context.Context, leader uint64) error {
	var lost time.Time
	if err := m.loop.await(ctx, func() bool {
		if m.Quorum().Leader == leader {
			lost = time.Time{}
		} else if lost.IsZero() {
			lost = time.Now()
		}
		return !lost.IsZero() && time.Since(lost) >= graceTicks*m.opts.tick
	}); err != nil {
		return err
	}
	return errLeaderLost
}

// local passes a request to this node's controller.
func (m *Meta) local(ctx context.Context, body meta.RequestBody) (any, error) {
	response, err := m.loop.controller.Call(ctx, func(id uint64) core.Input { return meta.Request{ID: id, Body: body} })
	switch rejection, rejected := response.(*meta.Error); {
	case errors.Is(err, core.ErrClosed):
		return nil, ErrClosed
	case errors.Is(err, quorum.ErrNotProposed), errors.Is(err, core.ErrBusy):
		return nil, meta.Errorf(kerr.NotController, "%v", err)
	case err != nil:
		return nil, err
	case rejected:
		return nil, rejection
	}
	return response, nil
}

func (m *Meta) remote(ctx context.Context, node int32, body meta.RequestBody) (any, uint64, error) {
	method := methodRequest
	if meta.Urgent(body) {
		method = methodUrgent
	}
	b, err := m.opts.Peers.Call(ctx, node, method, meta.EncodeRequest(body))
	if err != nil {
		return nil, 0, err
	}
	return meta.DecodeAnswer(b, body)
}

// serve answers another node's request. An error tells it that the outcome is unknown.
func (m *Meta) serve(ctx context.Context, _ int32, request []byte) ([]byte, error) {
	response, err := m.decide(ctx, request)
	if _, rejected := err.(*meta.Error); err != nil && !rejected {
		return nil, err
	}
	if errors.Is(err, kerr.NotController) {
		return meta.EncodeAnswer(nil, 0, err), nil
	}
	return meta.EncodeAnswer(response, m.Image().Index(), err), nil
}

func (m *Meta) decide(ctx context.Context, request []byte) (any, error) {
	if m.Quorum().Leader != m.opts.Directory.RaftID() || m.loop.closing.Load() {
		return nil, meta.Errorf(kerr.NotController, "this node does not lead the metadata quorum")
	}
	body, err := meta.DecodeRequest(request, m.opts.Peers.NodeID())
	if err != nil {
		return nil, err
	}
	return m.local(ctx, body)
}
