package coord

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/core"
)

// Term is a partition's running core as one request found it, in one leader epoch. Its
// calls never reach the core of another epoch.
type Term struct {
	leader   *leader
	handle   *core.Handle
	appended uint64 // appends that had started before the request
}

// Epoch returns the partition's leader epoch.
func (t Term) Epoch() int32 { return t.leader.epoch }

// Call sends an input to the core and waits for the reply. request builds the input from
// the ID that the reply must carry. The error is core.ErrBusy, core.ErrReset,
// core.ErrClosed or ctx's error.
func (t Term) Call(ctx context.Context, request func(id uint64) core.Input) (any, error) {
	return t.handle.Call(ctx, request)
}

// Request is Call for a copy of a client's request. topics provides Request.Topics and
// may be nil.
func (t Term) Request(ctx context.Context, meta Meta, req kmsg.Request, topics func() Topics) (kmsg.Response, error) {
	req, err := CloneRequest(req)
	if err != nil {
		return nil, err
	}
	r, err := t.Call(ctx, func(id uint64) core.Input {
		in := Request{ID: id, Meta: meta, Body: req}
		if topics != nil {
			in.Topics = topics()
		}
		return in
	})
	if err != nil {
		return nil, err
	}
	return r.(kmsg.Response), nil
}

// Confirm checks that no other node had taken the partition over when the request
// arrived. A deposed coordinator cannot commit anything, but until it hears of its
// successor it could answer from memory, with old offsets or producer epochs.
//
// An append that has started and committed since is proof enough, so only requests that
// change nothing cost a round trip.
func (t Term) Confirm(ctx context.Context) error {
	if t.leader.appends.committed.Load() > t.appended {
		return nil
	}
	return t.Refresh(ctx)
}

// Refresh is Confirm without the shortcut: it also brings the node's metadata up to date.
func (t Term) Refresh(ctx context.Context) error { return t.leader.log.Confirm(ctx) }

// CloneRequest returns a deep copy of req. The caller reuses a request's buffer, but a core retains
// parts of it (member metadata) and may read it after the caller gives up.
//
// The copy goes through the wire encoding, so it drops fields that its version lacks.
func CloneRequest(req kmsg.Request) (kmsg.Request, error) {
	clone := kmsg.RequestForKey(req.Key())
	clone.SetVersion(req.GetVersion())
	if err := clone.ReadFrom(req.AppendTo(nil)); err != nil {
		return nil, fmt.Errorf("copy request of key %d version %d: %w", req.Key(), req.GetVersion(), err)
	}
	return clone, nil
}
