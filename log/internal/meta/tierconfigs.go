package meta

import "github.com/twmb/franz-go/pkg/kerr"

const (
	tieringKey = "remote.storage.enable"
	// tieredSegmentBytes is the default segment.bytes of a tiered topic, which evicts by segment.
	tieredSegmentBytes = "134217728"
	// sameAsTotal is the value of a local limit that follows the total one.
	sameAsTotal = -2
)

// Tiered reports whether the topic's old records move to the tier.
func (t *Topic) Tiered() bool {
	v, _ := t.Config(tieringKey)
	return v == "true"
}

// BuiltIn returns the value of a config that neither the topic nor the cluster sets.
func (t *Topic) BuiltIn(c TopicConfig) string {
	if c.Key == "segment.bytes" && t.Tiered() {
		return tieredSegmentBytes
	}
	return c.Default
}

// LocalNumber returns the counterpart of retention.ms or retention.bytes for a tiered topic's disks.
func (t *Topic) LocalNumber(key string) int64 {
	if v := t.Number("local." + key); v != sameAsTotal {
		return v
	}
	return t.Number(key)
}

// checkTiering rejects the configs of a tiered topic that cannot work.
func checkTiering(im *Image, t *Topic) error {
	refuse := func(format string, args ...any) error {
		return Errorf(kerr.InvalidConfig, "topic %q cannot have %s=true "+format, append([]any{t.Name, tieringKey}, args...)...)
	}
	switch {
	case !t.Tiered():
		return nil
	case im.Feature(FeatureVersion) < TierLevel:
		return refuse(`at this feature level: start every node with --tier, and run "millrace cluster finalize %d"`, TierLevel)
	case im.tier == nil:
		return refuse(`while the cluster has no tier: start every node with --tier, and see "millrace cluster info" if they have it`)
	case t.Cleans("compact"):
		return refuse("and be compacted: set its cleanup.policy=delete")
	case t.value("remote.log.copy.disable") == "true":
		return refuse("with remote.log.copy.disable=true, which is not supported: leave that out")
	}
	for _, key := range []string{"retention.ms", "retention.bytes"} {
		if local, total := t.LocalNumber(key), t.Number(key); total >= 0 && (local < 0 || local > total) {
			return refuse("with local.%s=%d beyond %s=%d: lower the local limit, or raise the other", key, local, key, total)
		}
	}
	return nil
}

// switchTiering returns the records that follow from new configs. The caller begins a leader epoch
// if there are any, so that no follower adopts an eviction before it knows of the tier.
func switchTiering(im *Image, was, is *Topic) ([]Record, error) {
	switch err := checkTiering(im, is); {
	case err != nil || was.Tiered() == is.Tiered():
		return nil, err
	case is.Tiered():
		return emptyTiers(is, is.Partitions[0].LeaderEpoch+1, len(is.Partitions), -1), nil
	case is.value("remote.log.delete.on.disable") != "true":
		return nil, Errorf(kerr.InvalidConfig, "%s=false deletes the records of topic %q that are only in the tier: to allow that, also set remote.log.delete.on.disable=true",
			tieringKey, is.Name)
	}
	return purgeOf(was), nil
}

// emptyTiers returns the states that a topic with that many partitions lacks.
func emptyTiers(t *Topic, generation int32, partitions int, start int64) (records []Record) {
	for i := len(t.tiers); t.Tiered() && i < partitions; i++ {
		records = append(records, &TierState{Topic: t.ID, Index: int32(i), Generation: generation, Start: start, End: start, LastEpoch: -1, MaxMs: -1})
	}
	return records
}

// purgeOf returns the record that gives up a topic's objects, if it is tiered.
func purgeOf(t *Topic) []Record {
	if s := t.Tier(0); s != nil {
		return []Record{&TierPurge{Topic: t.ID, Generation: s.Generation}}
	}
	return nil
}
