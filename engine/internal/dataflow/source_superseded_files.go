package dataflow

import (
	"slices"
	"sync"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// succession relates the files of one source in a bounded pipeline.
//
// A file that has ended holds windows open, since it may grow. With a new file each day, the first would keep
// all later results provisional. So:
//
//  1. A file of an earlier run is superseded if a new one begins at or after its last watermark. Epochs commit that.
//  2. A superseded file is released in every run in which it does not grow.
//  3. If it grows, it holds windows open again. So files that grow side by side hold each other.
//  4. Some file always holds them, or the end of input would close them for good.
type succession struct {
	live bool // some file was not superseded when the execution began

	mu    sync.Mutex
	began int64 // guarded by mu; the latest time at which a new file has begun, or MinTime
}

// successor is a split's part in its source's succession. The zero value takes no part.
type successor struct {
	*succession
	old        bool // an earlier run has seen it, and it has not begun in this one
	superseded bool
	grown      bool
	last       *int64 // its own watermark at its end; nil before
}

// newSuccession returns nil unless the splits of a source hold windows open after their ends. A partition is
// never superseded, since it grows beside the others.
func newSuccession(p *plan.Plan, source *dsl.Node, splits []Split) *succession {
	if p.ReleasesAtEnd(source) || p.Tables[source] || p.SourceTopic(source) != "" || p.KeepsOwnWatermarks(source) {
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

// begin notes the event time of the first row of a file.
func (f *successor) begin(at int64) {
	if f.succession == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.old, f.began = false, max(f.began, at)
}

// hasSuccessor reports whether a new file has begun where this one ends, or later.
func (f *successor) hasSuccessor() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.old && f.began != columnar.MinTime && f.began >= *f.last
}

// yieldIfSuperseded makes a superseded split releasable. It is called at each barrier. At the last of a run all new
// files have begun, so the outcome does not depend on the order of reading.
func (s *splitTask) yieldIfSuperseded() {
	if !s.backfilling && s.file.yields(s.rows > 0, s.ended.Load() && !s.releasable.Load(), s.time.Watermark()) {
		s.releasable.Store(true)
		s.publishState(eventtime.Released)
	}
}

// yields reports whether a file gives up its hold now. holding is set if it has ended, and has not done so yet.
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
		f.last = new(watermark) // before it follows the others for lack of memory
	}
	f.superseded = f.superseded || f.hasSuccessor()
	return f.superseded && !f.grown
}
