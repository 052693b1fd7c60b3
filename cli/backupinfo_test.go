package cli

import "testing"

func TestClusterInfoShowsTheBackup(t *testing.T) {
	t.Parallel()
	n := startTiered(t, t.TempDir(), "--tier", t.TempDir())
	n.createClicks(t)
	untilOutput(t, "backup.retention.ms", n.args("config list broker/1")...)
	millrace(t, "", n.args("config set broker backup.interval.ms=300000")...).want(t, 0)
	untilOutput(t, "\nbackup      2", n.args("cluster info")...)
	untilOutput(t, `"time": "2`, n.args("cluster info -o json")...)
	n.untilMetric(t, "millrace_backup_interval_seconds 300")
	millrace(t, "", n.args("config set broker backup.interval.ms=0")...).want(t, 0)
	untilOutput(t, " ago; backups are off", n.args("cluster info")...)
}
