package meta

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/core"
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
	majorityTicks = 5 * ElectionTicks
	leaderTicks   = 20 * ElectionTicks
	// graceTicks is how long a request still waits for a leader that was replaced.
	graceTicks = ElectionTicks / 2
)

// Ask sends a request to the controller, on whichever node it runs, and returns the response
// once m's image reflects it. An *Error means that nothing changed; after any other error the
// outcome is unknown.
func Ask[T any](ctx context.Context, m *Meta, body RequestBody) (T, error) {
	response, err := m.forwarder.ask(ctx, body)
	if err != nil || response == nil {
		var none T
		return none, err
	}
	return response.(T), nil
}

// forwarder takes requests to the controller. The broker that received a request has already
// authorized it, so the typed request travels rather than Kafka's Envelope.
//
//  1. A request is sent again only if it is known to have changed nothing, or is idempotent.
//  2. A forwarded request is never forwarded again.
//  3. The caller reads its own write: the answer waits for the local image.
//  4. No request waits indefinitely for a lost leader or a missing majority.
//  5. A node whose log is stalled sends nothing, so the controller fences it.
type forwarder struct{ meta *Meta }

// forwarded is a request in transit.
type forwarded struct {
	Type string
	Body []byte
}

// forwardedAnswer is the response to a forwarded request, or its rejection.
type forwardedAnswer struct {
	// Index is that of the leader's image after the request.
	Index    uint64
	Response []byte
	Err      error
}

// inDoubtError reports a request whose outcome is unknown. Clients see REQUEST_TIMED_OUT.
type inDoubtError struct{ cause error }

func (e inDoubtError) Error() string {
	return fmt.Sprintf("the change was not confirmed and may still happen: %v", e.cause)
}

func (inDoubtError) Unwrap() error { return kerr.RequestTimedOut }

var errLeaderLost = errors.New("lost contact with the leader of the metadata quorum")

func (f forwarder) ask(ctx context.Context, body RequestBody) (any, error) {
	if f.meta.opts.Peers == nil {
		return f.local(ctx, body)
	}
	kind, ok := requestTypes[reflect.TypeOf(body).Name()]
	if !ok {
		panic(fmt.Sprintf("meta: request %T is not registered", body))
	}
	var (
		response any
		index    uint64
		err      error
		inDoubt  bool
	)
	if gaveUp := f.retry(ctx, func() bool {
		response, index, err = f.attempt(ctx, kind, body)
		if errors.Is(err, kerr.NotController) || errors.Is(err, peer.ErrNotSent) {
			return false
		}
		if _, rejected := err.(*Error); err == nil || rejected {
			return true
		}
		inDoubt = true
		return kind.flags&idempotent == 0
	}); gaveUp != nil {
		err = gaveUp
	}
	if err != nil && inDoubt && !errors.Is(err, ErrClosed) {
		if reason := f.meta.Quorum().checkMajority(); reason != nil {
			err = reason
		}
		return nil, inDoubtError{err}
	}
	if kind.flags&urgent == 0 {
		if late := f.retry(ctx, func() bool { return f.meta.Image().Index() >= index }); late != nil && err == nil {
			return nil, inDoubtError{late}
		}
	}
	return response, err
}

// retry calls try until it succeeds, whenever the quorum or the image has changed and once a
// tick. If that takes too long, it returns an *Error with the reason.
func (f forwarder) retry(ctx context.Context, try func() bool) error {
	start, done := time.Now(), false
	err := f.meta.loop.await(ctx, func() bool {
		if done = try(); done {
			return true
		}
		q, waited := f.meta.Quorum(), time.Since(start)/f.meta.opts.tick
		return waited >= leaderTicks || waited >= majorityTicks && (q.DiskFull || q.checkMajority() != nil)
	})
	switch reason := f.meta.Quorum().Err(); {
	case done:
		return nil
	case reason != nil && (err == nil || errors.Is(err, context.DeadlineExceeded)):
		return Errorf(kerr.RequestTimedOut, "%v", reason)
	case err == nil:
		return Errorf(kerr.RequestTimedOut, "the leader of the metadata quorum does not answer: check the network between the nodes")
	}
	return err
}

// persist repeats a step of the node's start for as long as it times out, and reports why.
func (f forwarder) persist(ctx context.Context, step func() error) error {
	if reason := f.meta.Quorum().Err(); reason != nil {
		f.meta.opts.Waiting(reason.Error()) // too early to log: most starts begin like this
	}
	var err error
	var reported string
	stopped := f.meta.loop.await(ctx, func() bool {
		if err = step(); !errors.Is(err, kerr.RequestTimedOut) {
			return true
		}
		if reason := err.Error(); reason != reported && ctx.Err() == nil {
			reported = reason
			f.meta.opts.Logger.Warn("waiting for the metadata quorum", "reason", reason)
			f.meta.opts.Waiting(reason)
		}
		return false
	})
	if stopped != nil {
		return fmt.Errorf("%v: %w", err, stopped)
	}
	return err
}

// attempt sends a request to the current leader once. index is what the local image must reach.
func (f forwarder) attempt(ctx context.Context, kind requestType, body RequestBody) (response any, index uint64, err error) {
	q := f.meta.Quorum()
	local := q.Leader == f.meta.opts.Directory.RaftID()
	if !local && q.LeaderNode < 0 {
		return nil, 0, peer.ErrNotSent
	}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watcher.Go(func() { cancel(f.awaitLoss(ctx, q.Leader)) })
	if local {
		response, err = f.local(ctx, body)
	} else {
		response, index, err = f.remote(ctx, q.LeaderNode, kind, body)
	}
	if errors.Is(err, context.Canceled) && !errors.Is(err, peer.ErrNotSent) && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return response, index, err
}

// awaitLoss returns when a member has not been the leader for graceTicks, or ctx or m has ended.
func (f forwarder) awaitLoss(ctx context.Context, leader uint64) error {
	var lost time.Time
	if err := f.meta.loop.await(ctx, func() bool {
		if f.meta.Quorum().Leader == leader {
			lost = time.Time{}
		} else if lost.IsZero() {
			lost = time.Now()
		}
		return !lost.IsZero() && time.Since(lost) >= graceTicks*f.meta.opts.tick
	}); err != nil {
		return err
	}
	return errLeaderLost
}

// local passes a request to this node's controller.
func (f forwarder) local(ctx context.Context, body RequestBody) (any, error) {
	response, err := f.meta.handle.Call(ctx, func(id uint64) core.Input { return Request{ID: id, Body: body} })
	switch rejection, rejected := response.(*Error); {
	case errors.Is(err, core.ErrClosed):
		return nil, ErrClosed
	case errors.Is(err, errNotProposed), errors.Is(err, core.ErrBusy):
		return nil, Errorf(kerr.NotController, "%v", err)
	case err != nil:
		return nil, err
	case rejected:
		return nil, rejection
	}
	return response, nil
}

func (f forwarder) remote(ctx context.Context, node int32, kind requestType, body RequestBody) (any, uint64, error) {
	method := methodRequest
	if kind.flags&urgent != 0 {
		method = methodUrgent
	}
	b, err := f.meta.opts.Peers.Call(ctx, node, method, wireCodec.Encode(forwarded{kind.request.Name(), wireCodec.Encode(body)}))
	if err != nil {
		return nil, 0, err
	}
	var answer forwardedAnswer
	if err := wireCodec.Decode(b, &answer); err != nil {
		return nil, 0, err
	}
	if answer.Response == nil || kind.response.Kind() == reflect.Interface {
		return nil, answer.Index, answer.Err
	}
	response, err := decodeAs(kind.response, answer.Response)
	return response, answer.Index, err
}

// serve answers another node's request. An error tells it that the outcome is unknown.
func (f forwarder) serve(ctx context.Context, _ int32, request []byte) ([]byte, error) {
	response, err := f.decide(ctx, request)
	if _, rejected := err.(*Error); err != nil && !rejected {
		return nil, err
	}
	answer := forwardedAnswer{Err: err}
	if !errors.Is(err, kerr.NotController) {
		answer.Index = f.meta.Image().Index()
	}
	if response != nil {
		answer.Response = wireCodec.Encode(response)
	}
	return wireCodec.Encode(answer), nil
}

func (f forwarder) decide(ctx context.Context, request []byte) (any, error) {
	if f.meta.Quorum().Leader != f.meta.opts.Directory.RaftID() || f.meta.loop.closing.Load() {
		return nil, Errorf(kerr.NotController, "this node does not lead the metadata quorum")
	}
	var envelope forwarded
	if err := wireCodec.Decode(request, &envelope); err != nil {
		return nil, asError(err)
	}
	kind, ok := requestTypes[envelope.Type]
	if !ok {
		return nil, Errorf(kerr.UnsupportedVersion, "the controller does not know the request %.64q: upgrade node %d", envelope.Type, f.meta.opts.Peers.NodeID())
	}
	body, err := decodeAs(kind.request, envelope.Body)
	if err != nil {
		return nil, asError(err)
	}
	return f.local(ctx, body.(RequestBody))
}

func decodeAs(t reflect.Type, b []byte) (any, error) {
	v := reflect.New(t)
	err := wireCodec.Decode(b, v.Interface())
	return v.Elem().Interface(), err
}
