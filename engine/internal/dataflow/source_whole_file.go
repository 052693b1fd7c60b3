package dataflow

import (
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/preview"
	"github.com/millrace/millrace/statestore"
)

// wholeReading keeps one reading of a reference file, a source that is always read in full as a table, within one epoch of a
// distributed pipeline, whatever the epoch's limits. The receiving tasks stage the reading in memory. If it spanned epochs and
// only their shard failed, its second half would delete the first. The zero value does nothing.
type wholeReading struct {
	open  bool // a part of the reading has been delivered, and the rest must follow
	bytes int64
	limit int64 // bytes; the receivers cannot refuse what has been committed, so the sender must
	// option is options.state_memory. The worker's budget would not do, since the receivers may have less.
	option int64
}

func (l *Link) newReading(source *dsl.Node) wholeReading {
	if l == nil || !source.Source.Whole {
		return wholeReading{}
	}
	option := l.build.env.Plan.Graph.Options.StateMemory
	return wholeReading{limit: option / 2 * int64(l.Shards), option: option}
}

// add counts a read that has been delivered, and fails if the reading exceeds half the state_memory of all shards.
func (r *wholeReading) add(source *dsl.Node, rd *connectors.Read) error {
	if r.limit > 0 && hasRows(rd) {
		r.open, r.bytes = true, r.bytes+int64(preview.Size(rd.Batch))
	}
	if r.bytes > r.limit {
		return fmt.Errorf("source %s: a file that is read as a table takes effect at once, and this one exceeds half the state_memory of all workers; set options.state_memory above %d MiB, or read the table from a topic: %w", source.Name, r.option>>20, statestore.ErrMemory)
	}
	if rd.AtEnd || rd.Complete != 0 {
		r.open, r.bytes = false, 0
	}
	return nil
}
