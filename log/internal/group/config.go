package group

import (
	"cmp"
	"fmt"
	"time"

	"github.com/millrace/millrace/log/internal/coord"
)

// Config configures groups. Zero fields take Kafka's defaults, except where noted.
type Config struct {
	// InitialDelay is how long the first rebalance of an empty group waits after the latest
	// join (group.initial.rebalance.delay.ms); 0 means 100 ms, negative none. Kafka waits 3
	// s from the first join, which slows every first start to save a few rebalances. 100 ms
	// covers members that start together and barely delays a lone one.
	InitialDelay time.Duration
	// InitialDelayMax bounds that wait when members keep coming; 0 means 3 s.
	InitialDelayMax time.Duration
	// MinSession and MaxSession bound session.timeout.ms; 0 means 6 s and 30 min.
	MinSession, MaxSession time.Duration
	// NewMemberTimeout is the session timeout during a member's first join; 0 means 5 min.
	NewMemberTimeout time.Duration
	// ConsumerSession is the session timeout of the consumer protocol
	// (group.consumer.session.timeout.ms); 0 means 45 s.
	ConsumerSession time.Duration
	// ConsumerHeartbeat is the heartbeat interval of the consumer protocol
	// (group.consumer.heartbeat.interval.ms); 0 means 5 s.
	ConsumerHeartbeat time.Duration
	// ConsumerMinSession to ConsumerMaxHeartbeat bound per-group overrides
	// (group.consumer.min.session.timeout.ms and so on); 0 means 45 s, 60 s, 5 s and 15 s,
	// widened to include ConsumerSession and ConsumerHeartbeat.
	ConsumerMinSession, ConsumerMaxSession     time.Duration
	ConsumerMinHeartbeat, ConsumerMaxHeartbeat time.Duration
	// OffsetsRetention is how long unused offsets are kept (offsets.retention.minutes); 0
	// means 7 days, negative forever.
	OffsetsRetention time.Duration
	// OffsetsCheck is how often to look for such offsets
	// (offsets.retention.check.interval.ms); 0 means 10 min.
	OffsetsCheck time.Duration
	// Clock holds expiry back while the time of day is in doubt; nil never does.
	Clock coord.Clock
	// MaxSize limits a group's members, including pending ones; 0 means 10 000. Kafka has no
	// limit by default.
	MaxSize int
	// MaxMetadataBytes bounds the metadata string of a committed offset; 0 means 4096.
	MaxMetadataBytes int
	// MaxCommitBytes bounds the records of one commit, keys and values; 0 means 8 MiB: a
	// member that has all partitions of a large cluster commits them at once.
	MaxCommitBytes int
	// Share configures share groups.
	Share ShareConfig
}

// WithDefaults returns c with zero fields set to their defaults.
func (c Config) WithDefaults() Config {
	c.InitialDelay = cmp.Or(c.InitialDelay, 100*time.Millisecond)
	c.InitialDelayMax = cmp.Or(c.InitialDelayMax, 3*time.Second)
	c.MinSession = cmp.Or(c.MinSession, 6*time.Second)
	c.MaxSession = cmp.Or(c.MaxSession, 30*time.Minute)
	c.NewMemberTimeout = cmp.Or(c.NewMemberTimeout, 5*time.Minute)
	c.ConsumerSession = cmp.Or(c.ConsumerSession, 45*time.Second)
	c.ConsumerHeartbeat = cmp.Or(c.ConsumerHeartbeat, 5*time.Second)
	c.OffsetsRetention = cmp.Or(c.OffsetsRetention, 7*24*time.Hour)
	c.OffsetsCheck = cmp.Or(c.OffsetsCheck, 10*time.Minute)
	c.ConsumerMinSession = cmp.Or(c.ConsumerMinSession, min(45*time.Second, c.ConsumerSession))
	c.ConsumerMaxSession = cmp.Or(c.ConsumerMaxSession, max(60*time.Second, c.ConsumerSession))
	c.ConsumerMinHeartbeat = cmp.Or(c.ConsumerMinHeartbeat, min(5*time.Second, c.ConsumerHeartbeat))
	c.ConsumerMaxHeartbeat = cmp.Or(c.ConsumerMaxHeartbeat, max(15*time.Second, c.ConsumerHeartbeat))
	c.MaxSize = cmp.Or(c.MaxSize, 10_000)
	c.MaxMetadataBytes = cmp.Or(c.MaxMetadataBytes, 4096)
	c.MaxCommitBytes = cmp.Or(c.MaxCommitBytes, 8<<20)
	c.Share = c.Share.WithDefaults()
	return c
}

// Times holds a consumer group's overrides; zero means not set.
type Times struct {
	Session   time.Duration // consumer.session.timeout.ms
	Heartbeat time.Duration // consumer.heartbeat.interval.ms
}

// Settings provides per-group configs. The result of Options.Topics may implement it.
type Settings interface {
	GroupTimes(group string) Times
	GroupConfig(group, key string) (value string, set bool)
}

// Check validates a group's overrides against the node's bounds.
func (c Config) Check(set Times) error {
	set = c.fill(set)
	for _, b := range []struct {
		key             string
		value, min, max time.Duration
		bounds          string
	}{
		{"consumer.session.timeout.ms", set.Session, c.ConsumerMinSession, c.ConsumerMaxSession, "session.timeout.ms"},
		{"consumer.heartbeat.interval.ms", set.Heartbeat, c.ConsumerMinHeartbeat, c.ConsumerMaxHeartbeat, "heartbeat.interval.ms"},
	} {
		v := b.value.Milliseconds()
		switch {
		case b.value < b.min:
			return fmt.Errorf("%s=%d is less than %d, the nodes' group.consumer.min.%s", b.key, v, b.min.Milliseconds(), b.bounds)
		case b.value > b.max:
			return fmt.Errorf("%s=%d is more than %d, the nodes' group.consumer.max.%s", b.key, v, b.max.Milliseconds(), b.bounds)
		}
	}
	if set.Session <= set.Heartbeat {
		return fmt.Errorf("consumer.session.timeout.ms=%d must be more than consumer.heartbeat.interval.ms=%d, or members are removed between two heartbeats",
			set.Session.Milliseconds(), set.Heartbeat.Milliseconds())
	}
	return nil
}

// fill replaces unset overrides with the node's defaults.
func (c Config) fill(set Times) Times {
	return Times{Session: cmp.Or(set.Session, c.ConsumerSession), Heartbeat: cmp.Or(set.Heartbeat, c.ConsumerHeartbeat)}
}

// effective returns the times that apply to a group. The node's config may have changed
// since the overrides were set, so it clamps them to the bounds and keeps the heartbeat
// interval below the session timeout.
func (c Config) effective(set Times) Times {
	t := c.fill(set)
	t.Session = min(max(t.Session, c.ConsumerMinSession), c.ConsumerMaxSession)
	t.Heartbeat = min(max(t.Heartbeat, c.ConsumerMinHeartbeat), c.ConsumerMaxHeartbeat)
	if t.Heartbeat >= t.Session {
		t.Heartbeat = max(t.Session/3, time.Millisecond)
	}
	return t
}
