package meta

import "slices"

// throttleRates are the per-node configs that kafka-reassign-partitions and Cruise Control set.
// They are stored and described but have no effect, since partitions never move.
var throttleRates = []TopicConfig{
	{Key: "follower.replication.throttled.rate", Type: ConfigLong, Max: maxLong},
	{Key: "leader.replication.throttled.rate", Type: ConfigLong, Max: maxLong},
	{Key: "replica.alter.log.dirs.io.max.bytes.per.second", Type: ConfigLong, Max: maxLong},
}

// ThrottleRates returns a copy of the dynamic per-node config definitions, sorted by key.
func ThrottleRates() []TopicConfig { return slices.Clone(throttleRates) }

func findThrottleRate(key string) (TopicConfig, bool) {
	i := slices.IndexFunc(throttleRates, func(c TopicConfig) bool { return c.Key == key })
	if i < 0 {
		return TopicConfig{}, false
	}
	return throttleRates[i], true
}
