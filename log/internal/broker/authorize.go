package broker

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/wire"
)

// Every handler authorizes a request before it acts or reveals whether a resource exists.
// docs/reference/security.md lists the ACLs that each key needs, and a test checks it.
//
// Without an Authorizer everything is allowed.

// allowed reports whether the caller may perform op on a resource, and audits the decision.
func (c *call) allowed(op acl.Operation, kind acl.ResourceType, name string) bool {
	ok := c.allowedSilently(op, kind, name)
	if c.opts.Authorizer != nil {
		c.audit(ok, op, kind, name)
	}
	return ok
}

// allowedOnCluster is like allowed, for the cluster resource.
func (c *call) allowedOnCluster(op acl.Operation) bool {
	return c.allowed(op, acl.Cluster, acl.ClusterName)
}

// allowedSilently is like allowed without the audit. It is for filtering lists, and for
// checks where another permission would also do.
func (c *call) allowedSilently(op acl.Operation, kind acl.ResourceType, name string) bool {
	a := c.opts.Authorizer
	return a == nil || a.Allowed(c.image().ACLs(), c.subject(), op, kind, name)
}

// allowedOnAny reports whether op is allowed on any resource of a kind (KIP-679).
func (c *call) allowedOnAny(op acl.Operation, kind acl.ResourceType) bool {
	a := c.opts.Authorizer
	if a == nil {
		return true
	}
	ok := a.AllowedOnAny(c.image().ACLs(), c.subject(), op, kind)
	c.audit(ok, op, kind, "any")
	return ok
}

// authorizedOperations returns the caller's permissions as the protocol's bit field.
func (c *call) authorizedOperations(kind acl.ResourceType, name string) int32 {
	rights := acl.Supported(kind)
	if a := c.opts.Authorizer; a != nil {
		rights &= a.Rights(c.image().ACLs(), c.subject(), kind, name)
	}
	return int32(rights)
}

// noOperations means that authorized operations were not requested.
const noOperations = -1 << 31

// clusterOperations returns the authorized operations on the cluster; none without
// DESCRIBE.
func (c *call) clusterOperations() int32 {
	if !c.allowedOnCluster(acl.Describe) {
		return 0
	}
	return c.authorizedOperations(acl.Cluster, acl.ClusterName)
}

func (c *call) subject() acl.Subject {
	return acl.Subject{Principal: c.Caller.Principal, Host: c.Caller.Host}
}

// audit logs grants at debug and denials at info, rate-limited because clients retry.
func (c *call) audit(ok bool, op acl.Operation, kind acl.ResourceType, name string) {
	level := slog.LevelDebug
	text := "access allowed"
	suppressed := 0
	if !ok {
		level, text = slog.LevelInfo, "access denied"
	}
	if !c.opts.Logger.Enabled(context.Background(), level) {
		return
	}
	if !ok {
		var write bool
		if suppressed, write = c.denialLog.Allow(time.Now()); !write {
			return
		}
	}
	attrs := []slog.Attr{
		slog.String("principal", c.Caller.Principal), slog.String("host", c.Caller.Host),
		slog.String("operation", op.String()), slog.String("resource", kind.String()), slog.String("name", wire.Shorten(name)),
		slog.String("request", kmsg.NameForKey(c.Body.Key())), slog.String("listener", c.Caller.Listener),
	}
	if suppressed > 0 {
		attrs = append(attrs, slog.Int("suppressed", suppressed))
	}
	c.opts.Logger.LogAttrs(context.Background(), level, text, attrs...)
}

// authorizedTopic is like topic, but also authorizes op. An unauthorized caller does not
// learn whether a name exists; as in Kafka, ids are not secret.
func (c *call) authorizedTopic(op acl.Operation, byID bool, id [16]byte, name string) (*meta.Topic, *kerr.Error) {
	if !byID && !c.allowed(op, acl.Topic, name) {
		return nil, kerr.TopicAuthorizationFailed
	}
	t, unknown := c.topic(byID, id, name)
	switch {
	case byID && unknown == nil && !c.allowed(op, acl.Topic, t.Name):
		return nil, kerr.TopicAuthorizationFailed
	case c.hides(t):
		return nil, kerr.NotLeaderForPartition
	}
	return t, unknown
}

// splitAuthorized partitions a request's topics by whether op is allowed. Topics for which
// name returns false (unknown ids) count as allowed and are left to the handler.
func splitAuthorized[T any](c *call, op acl.Operation, list []T, name func(T) (string, bool)) (allowed, denied []T) {
	if c.opts.Authorizer == nil {
		return list, nil
	}
	for _, t := range list {
		if n, ok := name(t); ok && !c.allowed(op, acl.Topic, n) {
			denied = append(denied, t)
		} else {
			allowed = append(allowed, t)
		}
	}
	return allowed, denied
}

// topicName resolves a topic reference to a name. It returns false for an unknown id.
func (c *call) topicName(byID bool, id [16]byte, name string) (string, bool) {
	if !byID {
		return name, true
	}
	if t := c.image().Topic(id); t != nil {
		return t.Name, true
	}
	return "", false
}

// authorizeConfigs authorizes op on a resource's configs; broker configs belong to the
// cluster resource. Unknown resource types pass, and the handler rejects them.
func (c *call) authorizeConfigs(op acl.Operation, kind kmsg.ConfigResourceType, name string) *kerr.Error {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		if !c.allowed(op, acl.Topic, name) {
			return kerr.TopicAuthorizationFailed
		}
	case kmsg.ConfigResourceTypeGroupConfig:
		if !c.allowed(op, acl.Group, name) {
			return kerr.GroupAuthorizationFailed
		}
	case kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeClientMetrics:
		if !c.allowedOnCluster(op) {
			return kerr.ClusterAuthorizationFailed
		}
	}
	return nil
}
