package meta

import (
	"slices"
	"strconv"
)

// The configs that limit the bytes per second which a node sends to, and receives as, replicas
// that are catching up.
const (
	LeaderThrottle   = "leader.replication.throttled.rate"
	FollowerThrottle = "follower.replication.throttled.rate"
)

// throttleRates are the per-node configs that kafka-reassign-partitions and Cruise Control set.
// The last has no effect, since a node has one directory.
var throttleRates = []TopicConfig{
	{Key: FollowerThrottle, Type: ConfigLong, Max: maxLong},
	{Key: LeaderThrottle, Type: ConfigLong, Max: maxLong},
	{Key: "replica.alter.log.dirs.io.max.bytes.per.second", Type: ConfigLong, Max: maxLong},
}

// ThrottleRates returns a copy of the dynamic per-node config definitions, sorted by key.
func ThrottleRates() []TopicConfig { return slices.Clone(throttleRates) }

// ThrottleRate returns a node's own value of a throttle, else the cluster-wide one, and whether
// either is set.
func ThrottleRate(im *Image, node int32, key string) (bytesPerSecond int64, ok bool) {
	for _, n := range []int32{node, clusterNode} {
		if c, ok := im.configs.get(configKey{n, key}); ok {
			rate, err := strconv.ParseInt(c.Value, 10, 64)
			return rate, err == nil
		}
	}
	return 0, false
}

func findThrottleRate(key string) (TopicConfig, bool) {
	i := slices.IndexFunc(throttleRates, func(c TopicConfig) bool { return c.Key == key })
	if i < 0 {
		return TopicConfig{}, false
	}
	return throttleRates[i], true
}
