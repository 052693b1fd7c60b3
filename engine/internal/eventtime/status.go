package eventtime

import (
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// ShortestDelay is the least delay worth a word. It is above the delay of a prompt pipeline plus the age of its last report.
const ShortestDelay = 5 * time.Second

// SourceStatus sums up why some splits of a source have come no further.
//
// A result and the split that holds it back can be in different shards, and a shard without input reports nothing new.
// So a status has only facts that stay true as time passes. Whoever reads the statuses of all shards adds them up, and
// calls Explain. Workers publish it as JSON.
type SourceStatus struct {
	Idle   time.Duration `json:"idle_ns,omitzero"` // as in Settings
	Waits  bool          `json:"waits,omitzero"`   // as in Settings
	Topic  bool          `json:"topic,omitzero"`   // its splits are partitions
	Joined bool          `json:"joined,omitzero"`  // as in Settings

	Writer string `json:"writer,omitzero"` // an upstream pipeline whose watermark it has read

	Newest  int64     `json:"newest"` // the highest watermark that a row alone would cause
	LastRow time.Time `json:"last_row"`

	// Idle splits trail the others, so SlowestIdle is the cause only if Slowest is not.
	Slowest     SplitStatus `json:"slowest,omitzero"`
	SlowestIdle SplitStatus `json:"slowest_idle,omitzero"`

	Ahead AheadStatus `json:"ahead,omitzero"` // of the split whose rows are furthest ahead
}

// SplitStatus is how far a split has come. The zero value is no split.
type SplitStatus struct {
	ID        string    `json:"id"`
	Watermark int64     `json:"watermark"`
	LastRow   time.Time `json:"last_row"`        // or when the worker began to look for a row
	Behind    time.Time `json:"behind,omitzero"` // since when it has unread input
	Writer    string    `json:"writer,omitzero"` // the upstream pipeline that it waits for
}

// AheadStatus describes a split whose last rows are dated far ahead. The zero value is no split.
type AheadStatus struct {
	ID        string    `json:"id"`
	Watermark int64     `json:"watermark"` // that those rows would otherwise have caused
	Since     time.Time `json:"since"`     // when the first of them was written
}

// Cause says why a watermark stands.
type Cause string

// The causes, in their order of precedence. Users see these words.
const (
	Backlog      Cause = "backlog" // a split has unread rows, or is out of reach
	WaitsWriter  Cause = "writer"  // a split waits for the upstream pipeline
	RowsAhead    Cause = "ahead"   // a split's last rows are dated ahead, and have not moved its watermark
	SilentSource Cause = "silent"  // no split has had a row
	IdleSplit    Cause = "idle"    // an idle split trails the others
	QuietSplit   Cause = "quiet"   // a split has no rows, but is not idle yet
	OlderRows    Cause = "older"   // a split's rows are older than other input
)

// Wait explains why a source has not reached a watermark.
type Wait struct {
	Cause Cause
	Split SplitStatus
	For   time.Duration
}

// SourceStatus returns the status of the split's source, without any split. ok is false for a table that no join
// waits for.
func (s *Split) SourceStatus() (status SourceStatus, ok bool) {
	newest := max(s.lastWatermark, Sub(s.maxEvent, s.disorder)) // an upstream pipeline can hold the watermark below the rows
	status = SourceStatus{Idle: s.settings.Idle, Waits: s.settings.Waits, Joined: s.settings.Joined, Writer: s.Writer(), Newest: newest, LastRow: s.lastRow}
	return status, s.table == nil || s.settings.Awaited
}

// AddSplit counts an open split. behind is since when it has unread input, or zero.
func (status *SourceStatus) AddSplit(s *Split, id string, behind, now time.Time) {
	split := SplitStatus{ID: id, Watermark: s.watermark, LastRow: s.lastRow, Behind: behind}
	status.Ahead = furtherAhead(status.Ahead, s.fast.status(id, s.disorder))
	if s.WaitsForUpstream() {
		split.Writer = s.Writer()
	}
	status.add(split, s.idle || s.table != nil && s.isIdleTable(now))
}

// AddClosed counts a closed file of a split's task. finished is set if the file has been read to its end.
func (status *SourceStatus) AddClosed(s *Split, c *Closed, id string, finished bool, behind, now time.Time) {
	if !s.hasRead {
		status.Newest = max(status.Newest, c.watermark)
	}
	status.add(SplitStatus{ID: id, Watermark: c.watermark, LastRow: c.quietSince, Behind: behind}, finished && s.IsClosedIdle(c, now))
	status.Ahead = furtherAhead(status.Ahead, c.fast.status(id, s.disorder))
}

func (status *SourceStatus) add(split SplitStatus, idle bool) {
	if idle && split.Writer == "" && split.Behind.IsZero() {
		status.SlowestIdle = slower(status.SlowestIdle, split)
	} else {
		status.Slowest = slower(status.Slowest, split)
	}
}

// With returns the status of both sets of splits.
func (status SourceStatus) With(o SourceStatus) SourceStatus {
	status.Newest = max(status.Newest, o.Newest)
	status.Writer = max(status.Writer, o.Writer)
	if o.LastRow.After(status.LastRow) {
		status.LastRow = o.LastRow
	}
	status.Slowest, status.SlowestIdle = slower(status.Slowest, o.Slowest), slower(status.SlowestIdle, o.SlowestIdle)
	status.Ahead = furtherAhead(status.Ahead, o.Ahead)
	return status
}

func furtherAhead(a, b AheadStatus) AheadStatus {
	if a.ID == "" || b.ID != "" && b.Watermark > a.Watermark {
		return b
	}
	return a
}

func slower(a, b SplitStatus) SplitStatus {
	if a.ID == "" || b.below(a.Watermark) || b.ID != "" && b.Watermark == a.Watermark && b.ID < a.ID {
		return b
	}
	return a
}

func (s SplitStatus) below(watermark int64) bool { return s.ID != "" && s.Watermark < watermark }

// Overdue returns how long ago a result that needs a watermark became due: by the newest row, and the time since that row.
func (status SourceStatus) Overdue(needed int64, now time.Time) time.Duration {
	if status.Newest == columnar.MinTime {
		return 0
	}
	const limit = int64(100 * 365 * 24 * time.Hour / time.Microsecond) // keeps the difference within a Duration
	due := min(max(needed, Sub(status.Newest, limit)), Add(status.Newest, limit))
	return time.Duration(status.Newest-due)*time.Microsecond + now.Sub(status.LastRow)
}

// Explain returns what keeps the source from a watermark, or the zero Wait. A result has needed that watermark since some
// time, and is overdue by some duration. Event time can run faster than the clock, so a wait is never longer than its
// cause has lasted.
func (status SourceStatus) Explain(needed int64, since time.Time, overdue time.Duration, now time.Time) Wait {
	split, idle := status.Slowest, !status.Slowest.below(needed)
	if idle {
		split = status.SlowestIdle
	}
	quiet, silent := now.Sub(split.LastRow), now.Sub(status.LastRow)
	switch {
	case !split.below(needed):
		return Wait{}
	case !split.Behind.IsZero():
		return Wait{Backlog, split, now.Sub(split.Behind)}
	case split.Writer != "":
		return Wait{WaitsWriter, split, min(overdue, max(quiet, now.Sub(since)))}
	case status.Newest < needed && status.Ahead.ID != "" && status.Ahead.Watermark >= needed:
		return Wait{RowsAhead, SplitStatus{ID: status.Ahead.ID}, min(now.Sub(since), now.Sub(status.Ahead.Since))}
	case status.Newest < needed && silent >= ShortestDelay:
		return Wait{SilentSource, split, min(overdue, silent)}
	case idle:
		return Wait{IdleSplit, split, min(overdue, status.Idle)}
	case quiet >= ShortestDelay:
		return Wait{QuietSplit, split, min(overdue, quiet)}
	}
	return Wait{OlderRows, split, min(overdue-silent, now.Sub(since))}
}
