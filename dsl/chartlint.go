package dsl

import (
	"cmp"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/spec"
)

// warnOfChart keeps a finding for Lint, unless it is nil.
func (r *reader) warnOfChart(rule string, found *spec.Error) {
	if found != nil {
		found.Rule, r.graph.chartWarnings = rule, append(r.graph.chartWarnings, found)
	}
}

// checkTime finds a range or a window that applies to a guessed time.
func (c *chartDraft) checkTime() *spec.Error {
	for _, key := range []string{"last", "window"} {
		if c.Get(key).Set && c.rows.Guessed && !c.Get("time").Set {
			return c.errorf(key, "name the column in time, or write time: record_time for the time of writing",
				"%s applies to %s, because no column of %s is known to hold the event time", key, cmp.Or(c.rows.Time, "the time of writing"), c.Sink)
		}
	}
	return nil
}

// checkRange finds a range that at times holds no whole window.
func (c *chartDraft) checkRange() *spec.Error {
	last := c.Get("last")
	shorter := func(period string) bool { return last.Set && last.Duration < longestWindow(period) }
	switch {
	case c.time() == c.rows.Time && shorter(c.rows.Step):
		return c.errorf("last", "write at least last: "+spec.DurationText(longestWindow(c.rows.Step))+", or give the aggregate a shorter window",
			"the windows of %s begin every %s, so at times none begins in the last %s and the chart is empty", c.Sink, c.rows.Step, last.Text)
	case shorter(c.query.Window):
		return c.errorf("last", "lengthen last, or shorten window", "the last %s are only a part of a window of %s", last.Text, c.query.Window)
	}
	return nil
}

// checkZone finds windows of a sink that follow UTC, where only those of the zone's clock fit into the chart's.
func (c *chartDraft) checkZone(sink *Node, zone *time.Location) *spec.Error {
	groups, steps := gridOf(c.query.Window, zone), gridOf(c.rows.Step, zone)
	if groups == nil || steps == nil || c.time() != sink.Dating.Start {
		return nil
	}
	groups = cmp.Or(calendar.LocalHours(groups, zone), groups)
	local := calendar.LocalHours(steps, zone)
	for _, n := range sink.Dating.Windows {
		if window := windowOf(n); local == nil || n.PartOf != "" || window["zone"].Set || window["offset"].Set {
			continue
		}
		for _, month := range []time.Month{time.January, time.July} { // with and without summer time
			bound := groups.At(time.Date(time.Now().Year(), month, 1, 0, 0, 0, 0, zone).UnixMicro()).Start
			if steps.At(bound).Start != bound && local.At(bound).Start == bound {
				return c.errorf("window", fmt.Sprintf("write zone: %s in the window of %s; earlier windows then need a rewind", zone, n.Name),
					"the windows of %s follow UTC and do not fit into those of %s, so some rows count in the period before", c.Sink, c.query.Window)
			}
		}
	}
	return nil
}

// gridOf returns the windows of a period, or nil for "".
func gridOf(text string, zone *time.Location) *calendar.Grid {
	period, err := calendar.ParsePeriod(text)
	if err != nil {
		return nil
	}
	grid, _ := calendar.NewGrid(period, calendar.Period{Unit: calendar.Elapsed}, zone)
	return grid
}

// longestWindow returns the most time that a period takes in UTC, or 0 for "".
func longestWindow(text string) time.Duration {
	grid := gridOf(text, time.UTC)
	if grid == nil {
		return 0
	}
	return time.Duration(grid.Longest()) * time.Microsecond
}
