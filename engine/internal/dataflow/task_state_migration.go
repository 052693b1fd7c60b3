package dataflow

import (
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/contract/operator"
)

// updateMigration records at a barrier how far the operator has migrated its state, and reports whether another epoch is
// needed. The migration's end needs one too: a shard's report shows the epoch before, and must be complete before the shard
// stops committing.
func (t *task) updateMigration() (continues bool) {
	op, ok := t.op.(operator.Migrator)
	if !ok {
		return false
	}
	was := t.migration
	t.migration = op.Migration()
	return t.migration.Sweeping || t.migration != was
}

// showMigrations publishes the progress of each operator's migration, as of the last committed epoch. Tasks must be paused.
func (b *Builder) showMigrations() {
	for n, st := range b.stages {
		if _, ok := st.tasks[0].op.(operator.Migrator); !ok {
			continue
		}
		var sum monitor.Migration
		for _, t := range st.tasks {
			if t.migration.Shown {
				sum.Partitions = int64(b.env.Plan.Graph.Options.StatePartitions)
			}
			if t.migration.Done {
				sum.Done += int64(len(t.view.Partitions()))
			}
			sum.Visited += t.migration.Visited
			sum.Failed += t.migration.Failed
		}
		b.env.Progress.Node(n).Migration.Store(&sum)
	}
}
