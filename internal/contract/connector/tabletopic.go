package connector

// ChangesOption is the option with which a topic source asks for the changes in a table's topic.
const ChangesOption = "changes"

// TableTopicConfigs returns the settings of a topic that is created for a table's sink.
//
// Compaction skips the active segment, which by default stays open for a week, so a
// query would read a week of outdated rows. A day of transaction markers counts as clean, and at the default ratio would
// put off compaction for hours. delete.retention.ms stays, since a consumer that pauses for longer misses deletes.
func TableTopicConfigs() map[string]string {
	return map[string]string{"cleanup.policy": "compact", "segment.ms": "3600000", "min.cleanable.dirty.ratio": "0.2"}
}
