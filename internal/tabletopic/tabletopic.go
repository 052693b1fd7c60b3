// Package tabletopic has the settings of a topic that is created for a table's sink.
package tabletopic

// Configs returns the settings. Compaction skips the active segment, which by default stays open for a week, so a
// query would read a week of outdated rows.
func Configs() map[string]string {
	return map[string]string{"cleanup.policy": "compact", "segment.ms": "3600000"}
}
