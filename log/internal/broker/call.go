package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/wire"
)

// call is one request as its handler sees it. It implements server.Call. Its methods are
// what handlers share; the helpers of a single handler are functions in that file.
type call struct {
	*Broker
	*server.Request
	key, version int16
	result       result
	freshness    freshness
	holdsSince   time.Time     // when an OffsetFetch asked for its first group
	buffers      *fetchBuffers // nil except for a Fetch or ShareFetch over a connection

	// Usage for quotas: record bytes moved, and time spent waiting rather than working.
	produced, fetched int64
	waited            time.Duration
}

// NewCall implements server.Handler.
func (b *Broker) NewCall(r *server.Request) server.Call { return &call{Broker: b, Request: r} }

// Handle runs the handler of the request's key and charges the caller's quotas.
func (c *call) Handle(ctx context.Context) (err error) {
	if c.Body == nil {
		c.key, c.result.now = wire.KeyApiVersions, unsupportedApiVersions(c.level())
		return nil
	}
	c.key, c.version = c.Body.Key(), c.Body.GetVersion()
	if err := checkStaleness(ctx, c); err != nil {
		return err
	}
	if quotas := c.image().Quotas(); quotas == nil {
		c.result, err = c.handlers[c.key].handle(ctx, c, c.Body)
	} else {
		began := time.Now()
		c.waited = 0
		c.result, err = c.handlers[c.key].handle(ctx, c, c.Body)
		c.charge(quotas, time.Since(began)-c.waited)
	}
	if err == nil && c.result.now != nil {
		c.finalize(c.result.now)
	}
	return err
}

// Pending reports whether the handler deferred its response.
func (c *call) Pending() bool { return c.result.later != nil }

// Response waits for the response. It returns nil if there is none.
func (c *call) Response(ctx context.Context) kmsg.Response {
	if !c.Pending() {
		return c.result.now
	}
	resp := c.result.later(ctx)
	if resp != nil {
		c.finalize(resp)
	}
	return resp
}

// Release frees the records of a Fetch.
func (c *call) Release() { c.buffers.release(c.opts.Strict) }

// finalize sets the response's version (ApiVersions chooses its own), that version's error
// codes and the throttle time. Under Strict it panics on a null that clients cannot read.
func (c *call) finalize(resp kmsg.Response) {
	if resp.Key() != wire.KeyApiVersions {
		resp.SetVersion(c.version)
		wire.DowngradeCodes(resp)
	}
	if r, ok := resp.(kmsg.SetThrottleResponse); ok && c.Throttle > 0 {
		r.SetThrottle(int32(c.Throttle.Milliseconds()))
	}
	if c.opts.Strict {
		if err := wire.CheckNulls(resp); err != nil {
			panic(err)
		}
	}
}

// withTimeout applies a request's timeout, clamped between a millisecond and a minute.
func withTimeout(ctx context.Context, timeoutMillis int32) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, time.Duration(min(max(timeoutMillis, 1), 60_000))*time.Millisecond)
}

// groups hands a request to the group coordinator of this node.
func (c *call) groups(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	c.uncharged(func() { resp, err = c.opts.Groups.Handle(ctx, c.sender(), req) })
	return resp, err
}

// groupsFor authorizes op on one group, then calls groups.
func (c *call) groupsFor(ctx context.Context, op acl.Operation, id string, req kmsg.Request) (kmsg.Response, error) {
	if !c.allowed(op, acl.Group, id) {
		return group.ErrorResponse(req, kerr.GroupAuthorizationFailed), nil
	}
	return c.groups(ctx, req)
}

// transactions hands a request to the transaction coordinator of this node.
func (c *call) transactions(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	c.uncharged(func() { resp, err = c.opts.Transactions.Handle(ctx, c.sender(), req) })
	return resp, err
}

func (c *call) sender() coord.Meta {
	m := coord.Meta{
		ClientID:   c.Caller.ClientID,
		ClientHost: "/" + c.Caller.Host, // as Java prints an address, which tools expect
	}
	if c.opts.Authorizer != nil {
		m.Visible = func(topic string) bool { return c.allowedSilently(acl.Describe, acl.Topic, topic) }
	}
	return m
}

// waitApplied waits until the local partitions match the metadata, so that a client can use
// a new topic immediately. After a timeout it briefly gets NOT_LEADER_OR_FOLLOWER.
func (c *call) waitApplied(ctx context.Context) {
	_ = c.opts.Replicas.Sync(ctx, c.image().Index())
}

// duplicates returns the names that occur more than once. Kafka gives each one error.
func duplicates[T any](list []T, name func(T) string) map[string]bool {
	seen, twice := map[string]bool{}, map[string]bool{}
	for _, t := range list {
		if seen[name(t)] {
			twice[name(t)] = true
		}
		seen[name(t)] = true
	}
	return twice
}
