package log

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/restore"
)

// RestoreOptions configures Restore.
type RestoreOptions struct {
	// DataDir is the new node's Options.DataDir. It must be missing or empty, or hold an unfinished restore.
	DataDir string
	// Tier is the store of the lost cluster.
	Tier TierStore
	// ClusterID is needed if the store has backups of several clusters.
	ClusterID string
	// At selects the last backup up to that time; zero selects the newest.
	At time.Time
	// Topics are patterns for path.Match; one that begins with ! excludes. Without any other, all remaining topics are restored.
	Topics []string
	// TierReadOnly makes a copy for a drill: nothing is written to the store, and its owner may be running.
	TierReadOnly bool
	// Adopt keeps the records that tiered topics have uploaded since the backup. That can tear
	// transactions, and repeat a pipeline's results.
	Adopt bool
	// Confirm, if set, is called before anything is written. Restore returns its error.
	Confirm func(RestorePlan) error
	// Progress, if set, is told of each step, and now and then of how far it is. Calls do not overlap.
	Progress func(text string)

	fs vfs.FS // nil outside tests
}

// RestorePlan describes the backup that Restore has chosen.
type RestorePlan struct {
	ClusterID string
	// Time is the instant that the backup shows. Oldest is that of the first one in the store.
	Time, Oldest time.Time
	// Topics and Partitions do not count the coordinators' topics.
	Topics, Partitions int
	// Bytes is the most that will be downloaded.
	Bytes int64
	// Warnings name the tiered records that are missing, or newer than the backup, and the topics that are given up.
	Warnings []string
	// TopicNames lists the topics that Topics counts, in order.
	TopicNames []string
}

// Restore fills a data directory from a backup in the tier, and makes it the tier's owner. A node
// that opens it is the whole cluster at the backup's time, and other nodes can join it. Restore fails
// if the owner is still running, or if the backup is damaged. Open refuses the directory of a
// Restore that has failed or was killed, and Restore can be repeated on it.
func Restore(ctx context.Context, o RestoreOptions) (RestorePlan, error) {
	if o.DataDir == "" || o.Tier == nil {
		return RestorePlan{}, errors.New("a restore needs a data directory and a tier")
	}
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	plan, err := restore.NewPlan(ctx, restore.Options{
		FS: cmp.Or(o.fs, vfs.OS()), Dir: o.DataDir, MetadataDir: metadataDir, Store: o.Tier, Cluster: o.ClusterID, At: o.At,
		Topics: o.Topics, ReadOnly: o.TierReadOnly, Adopt: o.Adopt, Progress: o.Progress,
	})
	if err != nil {
		return RestorePlan{}, err
	}
	summary := RestorePlan(plan.Summary)
	if o.Confirm != nil {
		if err := o.Confirm(summary); err != nil {
			return summary, err
		}
	}
	return summary, plan.Run(ctx)
}
