package monitor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/eventtime"
)

// AheadFix is the advice for rows that are dated ahead, and so move no watermark.
const AheadFix = "correct the producer's clock or time zone; if the rows are dated ahead on purpose, set `max_ahead: unlimited` in event_time"

const (
	// stallAfter is how long input must have kept coming for a result that is due, before its delay is a stall.
	stallAfter = 30 * time.Second
	// inputPause is the longest gap in input that still counts as coming.
	inputPause = 5 * time.Minute
	// promptIdle is the longest event_time.idle for which a quiet partition's wait is left to end by itself.
	promptIdle = time.Minute
)

// Delay says why results that are due wait for the watermark of a source. It is no fault unless it is Stalled.
type Delay struct {
	Source    string
	Partition string // the partition or file that holds the watermark back; "" if the whole source is silent
	Operator  string // the operator whose result has waited longest; "" if only input waits, behind a transaction
	Cause     string // "quiet", "idle", "older", "backlog", "silent", "ahead", "writer" or "transaction"
	Writer    string // the upstream pipeline, if it is the cause or writes the silent source's topic
	For       time.Duration
	Reason    string // what the results wait for, in words
	Fix       string // what the user can do to end the delay
	Stalled   bool   // the results have waited long, while the operator's input kept coming
}

// delays returns the longest delay of each source.
func (f WatermarkStatus) delays(now time.Time) (all []Delay) {
	for _, n := range f.Needs {
		if d := delayOf(f.Sources[n.Source], n, f.overdue(n.Operator, now), now); d.For >= eventtime.ShortestDelay {
			d.Stalled = f.stalls(d, now)
			all = append(all, d)
		}
	}
	for source, w := range f.Clocks {
		if waited := now.Sub(w.Since); waited >= eventtime.ShortestDelay {
			reason := fmt.Sprintf("source %s, which has unread rows or is out of reach, so now() stays behind", source)
			if w.Lookup {
				reason = fmt.Sprintf("source %s, which has unread rows or is out of reach, and feeds the lookup's table", source)
			}
			all = append(all, Delay{Source: source, Operator: w.Operator, Cause: "backlog", For: waited, Reason: reason, Fix: "they follow as it is read"})
		}
	}
	for source, t := range f.Transactions {
		d := transactionDelay(source, t, now)
		ofSource := func(other Delay) bool { return other.Source == source }
		if i := slices.IndexFunc(all, ofSource); i >= 0 {
			d.Operator, d.Stalled = all[i].Operator, f.stalls(Delay{Operator: all[i].Operator, For: d.For}, now)
		}
		all = append(slices.DeleteFunc(all, ofSource), d) // the partition only seems to have a backlog
	}
	slices.SortStableFunc(all, func(a, b Delay) int { return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(b.For, a.For)) })
	return slices.CompactFunc(all, func(a, b Delay) bool { return a.Source == b.Source })
}

// stalls reports whether input has kept coming for stallAfter while d's results were due. A backlog is lag, and
// results that trail an idle partition do flow, as late as the file asks.
func (f WatermarkStatus) stalls(d Delay, now time.Time) bool {
	cause, idle := eventtime.Cause(d.Cause), f.Sources[d.Source].Idle
	if cause == eventtime.Backlog || cause == eventtime.IdleSplit || cause == eventtime.QuietSplit && idle > 0 && idle <= promptIdle {
		return false
	}
	return slices.ContainsFunc(f.Needs, func(n Need) bool {
		silent := now.Sub(f.Sources[n.Source].LastRow)
		return n.Operator == d.Operator && silent < inputPause && d.For-silent >= stallAfter
	})
}

// overdue returns how long ago an operator's next result became due, measured by whichever of its sources is furthest
// ahead.
func (f WatermarkStatus) overdue(operator string, now time.Time) (longest time.Duration) {
	for _, n := range f.Needs {
		if s, known := f.Sources[n.Source]; known && n.Operator == operator {
			longest = max(longest, s.Overdue(n.Watermark, now))
		}
	}
	return longest
}

// delayOf asks package eventtime why a source has not reached the watermark that an operator needs, and puts the answer
// into words.
func delayOf(s eventtime.SourceStatus, n Need, overdue time.Duration, now time.Time) Delay {
	wait := s.Explain(n.Watermark, n.Since, overdue, now)
	split := wait.Split
	d := Delay{Source: n.Source, Partition: split.ID, Operator: n.Operator, Writer: split.Writer, Cause: string(wait.Cause), For: wait.For}
	name := fmt.Sprintf("%s of source %s", split.ID, n.Source)
	if s.Topic {
		name = "partition " + name
	}
	switch wait.Cause {
	case eventtime.Backlog:
		d.Reason = name + ", which has unread rows or is out of reach"
		d.Fix = "they follow as it is read"
	case eventtime.WaitsWriter:
		d.Reason = fmt.Sprintf("pipeline %s, which writes %s", split.Writer, name)
		d.Fix = "resume or start that pipeline if it is paused or stopped, or delete it if it is gone for good; if it runs, it waits for its own input: lower its `event_time.idle`, or check what writes that"
	case eventtime.RowsAhead:
		d.Reason = name + ", whose last rows are dated ahead of their records or of the present"
		d.Fix = AheadFix
	case eventtime.SilentSource:
		d.Partition = ""
		d.Reason = fmt.Sprintf("source %s, which has had no rows for %v", n.Source, now.Sub(s.LastRow).Round(time.Second))
		d.Fix = silenceFix(s)
		if d.Writer = s.Writer; d.Writer != "" {
			d.Fix = fmt.Sprintf("pipeline %s writes its topic: resume or start that pipeline if it is paused or stopped; if it runs and has no input either, %s", d.Writer, d.Fix)
		}
	case eventtime.IdleSplit:
		d.Reason = name + ", which is idle and trails the others"
		d.Fix = splitFix(s)
	case eventtime.QuietSplit:
		d.Reason = fmt.Sprintf("%s, which has had no rows for %v", name, now.Sub(split.LastRow).Round(time.Second))
		d.Fix = splitFix(s)
	case eventtime.OlderRows:
		d.Reason = name + ", whose rows are older than those of other input"
		d.Fix = "check its producer's delay and clock, and `event_time.out_of_order`"
	}
	return d
}

func idleFix(s eventtime.SourceStatus) string {
	if s.Idle == 0 {
		return "`event_time.idle` is never: set a duration to end such waits"
	}
	return fmt.Sprintf("`event_time.idle` is %v: lower it to shorten such waits, as far as no partition lags by more", s.Idle)
}

// splitFix returns the advice for a split that has no rows while other splits do. It also suggests `on_silence: wait`,
// since a short `event_time.idle` alone would let the clock close results early.
func splitFix(s eventtime.SourceStatus) string {
	if s.Waits {
		return idleFix(s)
	}
	return idleFix(s) + ", with `on_silence: wait` if the producers can pause"
}

func silenceFix(s eventtime.SourceStatus) string {
	switch {
	case s.Waits && s.Joined:
		return "the join waits for the table's next change, unless you replace `event_time.on_silence: wait` by a duration for `idle`"
	case s.Waits && s.Idle == 0:
		return "only newer rows close them, unless you set `event_time.idle` and `on_silence: advance`"
	case s.Waits && s.Slowest.ID != "": // either remedy waits until that split is idle
		return "only newer rows close them, unless you set `event_time.on_silence: advance`; " + idleFix(s)
	case s.Waits:
		return "only newer rows close them, unless you set `event_time.on_silence: advance`"
	}
	return idleFix(s)
}
