package log

import "github.com/millrace/millrace/log/internal/metrics"

// Backups. A cluster that neither takes nor has any reports none of these.
var (
	backupTimestamp = families.New(metrics.Gauge, "millrace_backup_timestamp_seconds",
		"Unix time that the newest backup shows, or 0 before the first. Absent if the cluster neither takes nor has backups.")
	backupInterval = families.New(metrics.Gauge, "millrace_backup_interval_seconds",
		"`backup.interval.ms` in seconds; 0 if backups are off.")
	backupFaults = families.New(metrics.Gauge, "millrace_backup_faults",
		"Faults of existing backups, such as a missing object, which `cluster info` describes. 0 except on the controller.")
)

func (n *Node) collectBackup(e metrics.Emitter) {
	if b := n.backupStatus(); b != nil {
		e.Value(backupTimestamp, float64(max(b.Time.UnixMilli(), 0))/1000, nil)
		e.Value(backupInterval, float64(b.IntervalMs)/1000, nil)
		e.Value(backupFaults, float64(len(b.Faults)), nil)
	}
}
