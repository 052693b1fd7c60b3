package log

import (
	"cmp"
	"fmt"
	"time"

	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/txn"
)

// GroupOptions configures the group coordinator. The zero value means the defaults.
// DescribeConfigs shows the effective values under Kafka's names.
type GroupOptions struct {
	// MaxSize bounds the members of a group of either protocol; further ones get
	// GROUP_MAX_SIZE_REACHED (group.max.size, group.consumer.max.size). 0 means 10 000;
	// Kafka has no limit by default.
	MaxSize int
	// ConsumerSession is the session timeout in the consumer protocol of KIP-848
	// (group.consumer.session.timeout.ms); 0 means 45 s.
	ConsumerSession time.Duration
	// ConsumerHeartbeat is its heartbeat interval (group.consumer.heartbeat.interval.ms); 0
	// means 5 s. A rebalance takes a few intervals, since heartbeats carry the assignments.
	ConsumerHeartbeat time.Duration
	// ConsumerMinSession to ConsumerMaxHeartbeat bound the per-group overrides of those two
	// (group.consumer.min.session.timeout.ms and so on); 0 means 45 s, 60 s, 5 s and 15 s,
	// widened to include the node's own values.
	ConsumerMinSession, ConsumerMaxSession     time.Duration
	ConsumerMinHeartbeat, ConsumerMaxHeartbeat time.Duration
	// InitialDelay is the quiet time that the first rebalance of an empty classic group
	// waits for (group.initial.rebalance.delay.ms); 0 means 100 ms, negative none.
	InitialDelay time.Duration
	// MinSession and MaxSession bound the session timeouts in classic groups
	// (group.min.session.timeout.ms, group.max.session.timeout.ms); 0 means 6 s and 30 min.
	MinSession, MaxSession time.Duration
	// MaxMetadataBytes bounds the metadata of a committed offset
	// (offset.metadata.max.bytes); 0 means 4096.
	MaxMetadataBytes int
	// OffsetsCheck is how often to look for offsets that have expired
	// (offsets.retention.check.interval.ms); 0 means 10 min.
	OffsetsCheck time.Duration
}

// check rejects invalid values and combinations, such as a session shorter than a
// heartbeat.
func (g *GroupOptions) check() error {
	c := g.config(group.Config{}).WithDefaults()
	switch {
	case g.MaxSize < 0:
		return fmt.Errorf("Groups.MaxSize is %d: a group takes at least one member, or 0 for the default", g.MaxSize)
	case g.MaxMetadataBytes < 0 || g.OffsetsCheck < 0:
		return fmt.Errorf("Groups.MaxMetadataBytes is %d, OffsetsCheck %v: neither can be negative", g.MaxMetadataBytes, g.OffsetsCheck)
	case g.MinSession < 0 || c.MaxSession < c.MinSession:
		return fmt.Errorf("Groups.MinSession is %v, MaxSession %v: the longest session cannot be shorter than the shortest", c.MinSession, c.MaxSession)
	case g.ConsumerSession < 0 || g.ConsumerHeartbeat < 0:
		return fmt.Errorf("Groups.ConsumerSession is %v, ConsumerHeartbeat %v: neither can be negative", g.ConsumerSession, g.ConsumerHeartbeat)
	case c.ConsumerHeartbeat < time.Millisecond || c.ConsumerHeartbeat >= c.ConsumerSession:
		return fmt.Errorf("Groups.ConsumerHeartbeat is %v, ConsumerSession %v: heartbeats must be at least a millisecond apart and come more often than a session lasts",
			c.ConsumerHeartbeat, c.ConsumerSession)
	case g.ConsumerMinSession < 0 || c.ConsumerSession < c.ConsumerMinSession || c.ConsumerSession > c.ConsumerMaxSession:
		return fmt.Errorf("Groups.ConsumerSession is %v, not between ConsumerMinSession, %v, and ConsumerMaxSession, %v", c.ConsumerSession, c.ConsumerMinSession, c.ConsumerMaxSession)
	case g.ConsumerMinHeartbeat < 0 || c.ConsumerHeartbeat < c.ConsumerMinHeartbeat || c.ConsumerHeartbeat > c.ConsumerMaxHeartbeat:
		return fmt.Errorf("Groups.ConsumerHeartbeat is %v, not between ConsumerMinHeartbeat, %v, and ConsumerMaxHeartbeat, %v", c.ConsumerHeartbeat, c.ConsumerMinHeartbeat, c.ConsumerMaxHeartbeat)
	}
	return nil
}

// config returns base overridden by the nonzero fields of g.
func (g *GroupOptions) config(base group.Config) group.Config {
	base.ConsumerSession = cmp.Or(g.ConsumerSession, base.ConsumerSession)
	base.ConsumerHeartbeat = cmp.Or(g.ConsumerHeartbeat, base.ConsumerHeartbeat)
	base.ConsumerMinSession = cmp.Or(g.ConsumerMinSession, base.ConsumerMinSession)
	base.ConsumerMaxSession = cmp.Or(g.ConsumerMaxSession, base.ConsumerMaxSession)
	base.ConsumerMinHeartbeat = cmp.Or(g.ConsumerMinHeartbeat, base.ConsumerMinHeartbeat)
	base.ConsumerMaxHeartbeat = cmp.Or(g.ConsumerMaxHeartbeat, base.ConsumerMaxHeartbeat)
	base.InitialDelay = cmp.Or(g.InitialDelay, base.InitialDelay)
	base.MinSession = cmp.Or(g.MinSession, base.MinSession)
	base.MaxSession = cmp.Or(g.MaxSession, base.MaxSession)
	base.OffsetsCheck = cmp.Or(g.OffsetsCheck, base.OffsetsCheck)
	base.MaxSize = cmp.Or(g.MaxSize, base.MaxSize)
	base.MaxMetadataBytes = cmp.Or(g.MaxMetadataBytes, base.MaxMetadataBytes)
	return base
}

// TransactionOptions configures the transaction coordinator. The zero value means the
// defaults. DescribeConfigs shows the effective values under Kafka's names.
type TransactionOptions struct {
	// MaxTimeout bounds a producer's transaction timeout (transaction.max.timeout.ms); a
	// longer one gets INVALID_TRANSACTION_TIMEOUT. 0 means 15 min.
	MaxTimeout time.Duration
	// Expiry is how long an unused transactional id is kept
	// (transactional.id.expiration.ms); 0 means 7 days.
	Expiry time.Duration
}

func (t *TransactionOptions) check() error {
	if t.MaxTimeout < 0 || t.Expiry < 0 {
		return fmt.Errorf("Transactions.MaxTimeout is %v, Expiry %v: neither can be negative", t.MaxTimeout, t.Expiry)
	}
	return nil
}

func (t *TransactionOptions) config() txn.Config {
	return txn.Config{MaxTimeout: t.MaxTimeout, Expiry: t.Expiry}
}
