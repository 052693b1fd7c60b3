package group

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/millrace/millrace/log/internal/share"
)

// The numbers that a share group can override, as indexes into shareNumbers.
const (
	shareSession = iota
	shareHeartbeat
	shareLock
	shareDeliveries
	shareLocks
)

// shareNumbers has Kafka's names and defaults. A group sets share.NAME, and a node sets
// group.share.NAME, group.share.min.NAME and group.share.max.NAME, up to the ceiling.
var shareNumbers = [...]struct {
	name     string
	defaults bounded
	ceiling  int
	effect   string
}{
	shareSession:    {"session.timeout.ms", bounded{45_000, 45_000, 60_000}, math.MaxInt32, "silence after which a member of a share group is removed"},
	shareHeartbeat:  {"heartbeat.interval.ms", bounded{5000, 5000, 15_000}, math.MaxInt32, "heartbeat interval of share group members"},
	shareLock:       {"record.lock.duration.ms", bounded{30_000, 15_000, 60_000}, math.MaxInt32, "how long a member of a share group has to acknowledge a record"},
	shareDeliveries: {"delivery.count.limit", bounded{5, 2, 10}, 1000, "deliveries after which a share group discards a record"},
	// Each unfinished record can add a run to every saved state.
	shareLocks: {"partition.max.record.locks", bounded{2000, 100, 4000}, 10_000, "unfinished records of a share group in one partition"},
}

// bounded is a node's default, and the range of the groups' overrides.
type bounded struct{ value, min, max int }

// ShareConfig holds a node's group.share.* settings. Zero values take Kafka's defaults, with
// bounds widened to include the node's own value.
type ShareConfig struct {
	maxSize int
	numbers [len(shareNumbers)]bounded
}

// ShareField is one setting of a ShareConfig, which is valid from 1 to Ceiling.
type ShareField struct {
	Key, Effect string
	Value       *int
	Ceiling     int
}

// Overrides returns the value of one group's config, or "" if it is not set.
type Overrides func(key string) string

// Fields returns the settings, always in the same order.
func (c *ShareConfig) Fields() []ShareField {
	fields := []ShareField{{"group.share.max.size", "members of a share group", &c.maxSize, 10_000}}
	for i, n := range shareNumbers {
		b := &c.numbers[i]
		fields = append(fields,
			ShareField{"group.share." + n.name, n.effect, &b.value, n.ceiling},
			ShareField{"group.share.min." + n.name, "the lowest share." + n.name + " that a group can be given", &b.min, n.ceiling},
			ShareField{"group.share.max." + n.name, "the highest share." + n.name + " that a group can be given", &b.max, n.ceiling})
	}
	return fields
}

// WithDefaults returns c with zero values set to their defaults.
func (c ShareConfig) WithDefaults() ShareConfig {
	c.maxSize = cmp.Or(c.maxSize, 200)
	for i, n := range shareNumbers {
		b := &c.numbers[i]
		b.value = cmp.Or(b.value, n.defaults.value)
		b.min = cmp.Or(b.min, min(n.defaults.min, b.value))
		b.max = cmp.Or(b.max, max(n.defaults.max, b.value))
	}
	return c
}

// Check validates a group's overrides against the node's bounds. With nil it validates the
// node's own values.
func (c ShareConfig) Check(set Overrides) error {
	prefix := "share."
	if set == nil {
		prefix = "group.share."
	}
	for i, n := range shareNumbers {
		switch v, b := c.wanted(i, set), c.numbers[i]; {
		case v < b.min:
			return fmt.Errorf("%s%s=%d is less than %d, the nodes' group.share.min.%[2]s: to allow it, start every node with --config group.share.min.%[2]s=%[3]d", prefix, n.name, v, b.min)
		case v > b.max:
			return fmt.Errorf("%s%s=%d is more than %d, the nodes' group.share.max.%[2]s: to allow it, start every node with --config group.share.max.%[2]s=%[3]d", prefix, n.name, v, b.max)
		}
	}
	if session, heartbeat := c.wanted(shareSession, set), c.wanted(shareHeartbeat, set); session <= heartbeat {
		return fmt.Errorf("%ssession.timeout.ms=%d must be more than %[1]sheartbeat.interval.ms=%[3]d, or members are removed between two heartbeats", prefix, session, heartbeat)
	}
	return nil
}

// Limits returns the numbers of a group's Settings.
func (c ShareConfig) Limits(set Overrides) share.Settings {
	return share.Settings{
		LockDuration:  millis(c.effective(shareLock, set)),
		DeliveryLimit: int16(c.effective(shareDeliveries, set)),
		MaxLocks:      int(c.effective(shareLocks, set)),
	}
}

// times returns a group's session timeout, and a heartbeat interval below it.
func (c ShareConfig) times(set Overrides) Times {
	t := Times{Session: millis(c.effective(shareSession, set)), Heartbeat: millis(c.effective(shareHeartbeat, set))}
	if t.Heartbeat >= t.Session {
		t.Heartbeat = max(t.Session/3, time.Millisecond)
	}
	return t
}

// effective clamps a number, since the bounds may have changed after it was set.
func (c ShareConfig) effective(number int, set Overrides) int32 {
	return int32(min(max(c.wanted(number, set), c.numbers[number].min), c.numbers[number].max))
}

// wanted returns the group's override, or else the node's default.
func (c ShareConfig) wanted(number int, set Overrides) int {
	if set != nil {
		if value := set("share." + shareNumbers[number].name); value != "" {
			n, _ := strconv.Atoi(value) // checked when it was set
			return n
		}
	}
	return c.numbers[number].value
}
