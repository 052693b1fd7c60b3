package dataflow

import (
	"slices"
	"sync"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// succession decides when a newer file of a source takes over from an older file, in a bounded pipeline.
//
// A file that has ended holds windows open, since it may grow before the next run. With a new file each day, the first file
// would keep all later results provisional. So:
//
//  1. A file of an earlier run is superseded if a new file begins at or after its last watermark. Epochs commit that.
//  2. A superseded file is released, and so holds no window open, in every run in which it does not grow.
//  3. If it grows, it holds windows open again. So files that grow side by side wait for each other.
//  4. Some file always holds windows open, or the end of input would close them for good.
type succession struct {
	live bool // some file was not superseded when the execution began

	mu    sync.Mutex
	began int64 // guarded by mu; the latest time at which a new file has begun, or MinTime
}

// successor is a split's part in its source's succession. The zero value takes no part.
type successor struct {
	*succession
	old        bool // an earlier run has seen the file, and it has not begun in this run
	superseded bool
	grown      bool   // it has had rows in this execution
	last       *int64 // its own watermark at its end; nil before
}

// newSuccession returns nil unless the splits of a source hold windows open after their ends. A topic's partition is never
// superseded, since it grows beside the other partitions.
func newSuccession(p *plan.Plan, source *dsl.Node, splits []Split) *succession {
	if p.ReleasesAtEnd(source) || p.Tables[source] || p.SourceTopics(source) != "" || p.KeepsOwnWatermarks(source) {
		return nil
	}
	return &succession{began: columnar.MinTime, live: slices.ContainsFunc(splits, func(s Split) bool { return !s.Superseded })}
}

func (all *succession) join(s Split) successor {
	if all == nil {
		return successor{}
	}
	return successor{succession: all, old: s.Known, superseded: s.Superseded && all.live}
}

// begin records the event time of the first row of a new file.
func (f *successor) begin(at int64) {
	if f.succession == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.old, f.began = false, max(f.began, at)
}

// hasSuccessor reports whether a new file has begun at or after this file's last watermark.
func (f *successor) hasSuccessor() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.old && f.began != columnar.MinTime && f.began >= *f.last
}

// yieldIfSuperseded makes a superseded split releasable. It is called at each barrier. At the last barrier of a run all new
// files have begun, so the outcome does not depend on the order of reading.
func (s *splitTask) yieldIfSuperseded() {
	if !s.backfilling && s.file.yields(s.rows > 0, s.ended.Load() && !s.releasable.Load(), s.time.Watermark()) {
		s.releasable.Store(true)
		s.publishState(eventtime.Released)
	}
}

// yields reports whether a file stops holding windows open now. holding is set if the file has ended, and still holds them
// open.
func (f *successor) yields(hasRows, holding bool, watermark int64) bool {
	if f.succession == nil {
		return false
	}
	if hasRows {
		f.grown, f.superseded = true, false
	}
	if !holding {
		return false
	}
	if f.last == nil {
		f.last = new(watermark) // before memory pressure makes it follow the other splits
	}
	f.superseded = f.superseded || f.hasSuccessor()
	return f.superseded && !f.grown
}
