package log

import (
	"time"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/meta"
)

// backupStatus returns nil if the cluster neither takes nor has backups. Only the controller's has faults.
func (n *Node) backupStatus() *clusterapi.Backup {
	im, health := n.meta.Image(), n.replicas.BackupHealth()
	b := &clusterapi.Backup{IntervalMs: im.BackupMs(meta.BackupInterval), AgeMs: health.Running.Milliseconds(), Failure: (*clusterapi.BackupFault)(health.Failure)}
	if n.opts.TierReadOnly { // it takes none, so none is overdue
		b.IntervalMs = 0
	}
	if b.IntervalMs > 0 && im.Feature(meta.FeatureVersion) < meta.RecoveryLevel {
		b.Faults = append(b.Faults, clusterapi.BackupFault{Text: `no backups are taken at this feature level: run "millrace cluster finalize"`})
	}
	for _, f := range health.Faults {
		b.Faults = append(b.Faults, clusterapi.BackupFault(f))
	}
	if ms := im.Backup().TimeMs; ms != 0 {
		b.Time = time.UnixMilli(ms).UTC()
		b.AgeMs = max(time.Since(b.Time).Milliseconds(), 0)
	} else if b.IntervalMs == 0 && b.Faults == nil {
		return nil
	}
	return b
}
