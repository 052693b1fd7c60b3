package meta

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta/field"
)

// TypeBackup identifies Backup in the log.
const TypeBackup RecordType = 35

// The cluster-wide configs of backups.
const (
	BackupInterval  = "backup.interval.ms"
	BackupRetention = "backup.retention.ms"
)

// MinBackupIntervalMs keeps the pauses of backups a small part of the time.
const MinBackupIntervalMs = 1000

// startupPrefix marks a config that a node was started with. As in Kafka, a dynamic one takes precedence.
const startupPrefix = "startup."

var backupConfigs = []TopicConfig{
	{Key: BackupInterval, Type: ConfigLong, Default: "0", Max: maxLong, Effect: "time between backups to the tier, at least 1000; 0 is off"},
	{Key: BackupRetention, Type: ConfigLong, Default: "86400000", Max: maxLong, Effect: "how long backups are kept; the newest stays, unless both configs are 0"},
}

func init() {
	registerRecord(func() Record { return new(Backup) })
	registerRequest[RecordBackup, any](idempotent)
}

// Backup names the newest backup; a later one replaces it.
type Backup struct {
	// Number never falls. TimeMs is 0 if there is no backup.
	Number, TimeMs int64
	Tags           []field.Tag
}

// Type implements Record.
func (*Backup) Type() RecordType { return TypeBackup }

func (r *Backup) encode(e *field.Encoder) {
	e.Varint(r.Number)
	e.Varint(r.TimeMs)
	e.Tags(r.Tags)
}

func (r *Backup) decode(d *field.Decoder) {
	r.Number = d.Varint()
	r.TimeMs = d.Varint()
	r.Tags = d.Tags()
}

func (r *Backup) apply(b *batch) error {
	b.backup = r
	return nil
}

// Backup returns the newest backup, or the zero value.
func (im *Image) Backup() Backup {
	if im.backup == nil {
		return Backup{}
	}
	return *im.backup
}

// RecordBackup commits a Backup, unless its number has been used. The response is nil or an *Error.
type RecordBackup struct{ Number, TimeMs int64 }

func (req RecordBackup) decide(c *Controller) (any, []Record, error) {
	if req.Number <= c.image.Backup().Number {
		return nil, nil, nil
	}
	return nil, []Record{&Backup{Number: req.Number, TimeMs: req.TimeMs}}, nil
}

// BackupConfigs returns a copy of the definitions of BackupInterval and BackupRetention.
func BackupConfigs() []TopicConfig { return slices.Clone(backupConfigs) }

// BackupMs returns the value of BackupInterval or BackupRetention.
func (im *Image) BackupMs(key string) int64 {
	def, _ := FindBackupConfig(key)
	value := cmp.Or(im.StartupValue(key), def.Default)
	if c, ok := treeGet(im.configs, configKey{clusterNode, key}); ok {
		value = c.Value
	}
	ms, _ := strconv.ParseInt(value, 10, 64) // the controller has checked it
	return ms
}

// StartupConfig returns the record for a config of backups that a node was started with.
func StartupConfig(key, value string) *Config {
	return &Config{Resource: ResourceBroker, NodeID: clusterNode, Key: startupPrefix + key, Value: value}
}

// StartupValue returns the value of a key's last StartupConfig, or "".
func (im *Image) StartupValue(key string) string {
	if c, ok := treeGet(im.configs, configKey{clusterNode, startupPrefix + key}); ok {
		return c.Value
	}
	return ""
}

// FindBackupConfig returns the definition of BackupInterval or BackupRetention.
func FindBackupConfig(key string) (TopicConfig, bool) {
	i := slices.IndexFunc(backupConfigs, func(c TopicConfig) bool { return c.Key == key })
	if i < 0 {
		return TopicConfig{}, false
	}
	return backupConfigs[i], true
}

// changedBackupConfig returns the record that sets a config of backups, if they can work with it.
func changedBackupConfig(im *Image, node int32, def TopicConfig, ch ConfigChange) (*Config, error) {
	value, err := def.changed(ch, func() string { return "" })
	ms, _ := strconv.ParseInt(value, 10, 64)
	switch on := ch.Key == BackupInterval && ms > 0; {
	case err != nil:
		return nil, Errorf(kerr.InvalidRequest, "%v", err)
	case node != clusterNode:
		return nil, Errorf(kerr.InvalidRequest, "%s applies to the whole cluster: omit the node", ch.Key)
	case im.Feature(FeatureVersion) < RecoveryLevel:
		return nil, Errorf(kerr.InvalidRequest, `%s cannot be set at this feature level: run "millrace cluster finalize %d" first`, ch.Key, RecoveryLevel)
	case on && ms < MinBackupIntervalMs:
		return nil, Errorf(kerr.InvalidRequest, "%s=%d is too short: give at least %d, or 0 for no backups", ch.Key, ms, MinBackupIntervalMs)
	case on && im.tier == nil:
		return nil, Errorf(kerr.InvalidRequest, `%s needs a tier: start every node with --tier, and see "millrace cluster info" if they have it`, ch.Key)
	}
	return &Config{Resource: ResourceBroker, NodeID: node, Key: ch.Key, Value: value}, nil
}
