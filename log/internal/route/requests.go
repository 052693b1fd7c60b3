package route

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/server"
)

// Handler serves an in-process request on this node, in the request's version.
type Handler func(ctx context.Context, caller server.Caller, req kmsg.Request) (kmsg.Response, error)

// Requests routes the requests of in-process clients. It is safe for concurrent use.
//
// Such a client has no credentials for the other nodes' listeners, and they may have none.
// Its requests travel between the nodes instead, with its principal, and the receiver
// authorizes them like those of its own in-process clients. Nothing is retried: the client
// sees NOT_COORDINATOR or NOT_LEADER_OR_FOLLOWER, and its next attempt uses newer metadata.
type Requests struct {
	view  *View
	local Handler
}

// NewRequests returns a node's Requests and begins to serve those of other nodes.
func NewRequests(view *View, local Handler) *Requests {
	r := &Requests{view, local}
	if !view.Alone() {
		view.opts.Peers.Handle(methodRequest, r.serve)
		view.opts.Peers.Handle(methodRequestFrom, r.serveFrom)
	}
	return r
}

// Send sends req to one node.
func (r *Requests) Send(ctx context.Context, node int32, caller server.Caller, req kmsg.Request) (kmsg.Response, error) {
	if node == r.view.opts.NodeID {
		return r.local(ctx, caller, req)
	}
	resp, err := r.forward(ctx, node, caller, req)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), err)
	}
	return resp, nil
}

// Route sends each part of req to the node that serves it and merges the responses. It
// fails if any node does not answer.
func (r *Requests) Route(ctx context.Context, caller server.Caller, req kmsg.Request) (kmsg.Response, error) {
	if r.view.Alone() {
		return r.local(ctx, caller, req)
	}
	parts := split(r.view.image(), req)
	if len(parts) == 0 {
		return r.local(ctx, caller, req)
	}
	responses, errs := make([]kmsg.Response, len(parts)), make([]error, len(parts))
	var sending sync.WaitGroup
	for i, p := range parts {
		if p.node == anyNode {
			p.node = r.view.opts.NodeID
		}
		sending.Go(func() { responses[i], errs[i] = r.Send(ctx, p.node, caller, p.req) })
	}
	sending.Wait()
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	for _, more := range responses[1:] {
		merge(responses[0], more)
	}
	return responses[0], nil
}

// forward sends a request to another node, which answers with the response's body:
//
//	metadata index int64, API key int16, version int16,
//	principal, client id, listener (compact strings), the request's body
//
// A caller's host goes first, as a compact string, under a method of its own. An older node
// thus refuses the request instead of ignoring the ACLs for that host.
func (r *Requests) forward(ctx context.Context, node int32, caller server.Caller, req kmsg.Request) (kmsg.Response, error) {
	method, b := methodRequest, []byte(nil)
	if caller.Host != "" {
		method, b = methodRequestFrom, kbin.AppendCompactString(b, caller.Host)
	}
	b = kbin.AppendInt64(b, int64(r.view.image().Index()))
	b = kbin.AppendInt16(kbin.AppendInt16(b, req.Key()), req.GetVersion())
	for _, s := range []string{caller.Principal, caller.ClientID, caller.Listener} {
		b = kbin.AppendCompactString(b, s)
	}
	body, err := r.view.call(ctx, node, method, req.AppendTo(b))
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	return resp, resp.ReadFrom(body)
}

func (r *Requests) serve(ctx context.Context, _ int32, request []byte) ([]byte, error) {
	return r.answer(ctx, "", &kbin.Reader{Src: request})
}

func (r *Requests) serveFrom(ctx context.Context, _ int32, request []byte) ([]byte, error) {
	b := &kbin.Reader{Src: request}
	return r.answer(ctx, b.CompactString(), b)
}

func (r *Requests) answer(ctx context.Context, host string, b *kbin.Reader) ([]byte, error) {
	index := uint64(b.Int64())
	req := kmsg.RequestForKey(b.Int16())
	version := b.Int16()
	caller := server.Caller{Principal: b.CompactString(), ClientID: b.CompactString(), Listener: b.CompactString(), Host: host}
	if !b.Ok() || req == nil {
		return nil, errMalformed
	}
	req.SetVersion(version)
	if req.ReadFrom(b.Src) != nil {
		return nil, errMalformed
	}
	if err := r.view.await(ctx, index); err != nil {
		return nil, err
	}
	resp, err := r.local(ctx, caller, req)
	if err != nil {
		return nil, err
	}
	return resp.AppendTo(nil), nil
}
