package log

import (
	"context"
	"fmt"
	"math"
	"strconv"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
)

// backupSetting returns the Setting for a config of backups.
func backupSetting(key string, field func(*Options) *string) Setting {
	def, _ := meta.FindBackupConfig(key)
	return Setting{key, def.Default, def.Effect, func(o *Options, v string) error {
		ms, err := parseInt(v, 0, math.MaxInt64)
		if err != nil {
			return err
		}
		if key == meta.BackupInterval && ms > 0 && ms < meta.MinBackupIntervalMs {
			return fmt.Errorf("give at least %d, or 0 for no backups", meta.MinBackupIntervalMs)
		}
		*field(o) = strconv.FormatInt(ms, 10)
		return nil
	}}
}

// recordBackupSettings commits the node's settings of backups. If it kept them to itself, a controller
// without them would end the backups, or expire them early.
func (n *Node) recordBackupSettings(ctx context.Context) error {
	given := map[string]string{meta.BackupInterval: n.opts.backupInterval, meta.BackupRetention: n.opts.backupRetention}
	var records []meta.Record
	for key, value := range given {
		if value != "" {
			records = append(records, meta.StartupConfig(key, value))
		}
	}
	if records == nil {
		return nil
	}
	if _, err := host.Ask[any](ctx, n.meta, meta.ProposeRecords{Records: records}); err != nil {
		return fmt.Errorf("record the settings of backups: %w", err)
	}
	for key, value := range n.meta.Image().Defaults() {
		if given[key] != "" && given[key] != value {
			n.opts.Logger.Warn(`the cluster's config overrides --config: remove it with "millrace config unset broker `+key+`"`, "config", value, "given", given[key])
		}
	}
	return nil
}
