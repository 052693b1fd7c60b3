package dataflow

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/columnar"
)

// This file collects, at a barrier, the facts from which the status explains why results wait; see monitor.WatermarkStatus and
// eventtime's status.go.

// behindAfter is how old a split's unread input must be to count as a backlog: two seconds.
const behindAfter = 2 * time.Second

// reportWatermarkStatus adds the task's splits to the WatermarkStatus of a barrier.
func (s *splitTask) reportWatermarkStatus(acks *Acks) {
	status, matters := s.time.SourceStatus()
	if t := s.node.EventTime; t == nil || t.Arrival || !matters || s.released || s.ended.Load() {
		return
	}
	status.Topic = connector.LogTopic(s.node.Source) != ""
	if s.shared != nil {
		s.shared.addSplits(&status)
	} else {
		status.AddSplit(s.time.Split, s.split.ID, s.behindSince(), time.Now())
	}
	acks.mu.Lock()
	defer acks.mu.Unlock()
	acks.WatermarkStatus.Add(s.node.Name, status)
}

// warnOfRowsAhead follows a read. It logs once that the source's rows are dated ahead, if results wait for its watermark.
func (s *splitTask) warnOfRowsAhead() {
	if s.time.EndsAhead() && s.node.EventTime.Closes && s.time.Progress() != nil {
		s.warn(s.node.Name, "a row is dated ahead of its record or of the present. Such rows count, but close no result: "+monitor.AheadFix)
	}
}

// behindSince returns the time at which the task's backlog begins, or the zero time if it has no backlog.
func (s *splitTask) behindSince() time.Time {
	since := time.UnixMicro(max(s.asOf.at.Load(), s.asOf.began))
	if time.Since(since) < behindAfter {
		return time.Time{}
	}
	return since
}

func (t *sharedTask) addSplits(status *eventtime.SourceStatus) {
	now, backlog := time.Now(), t.behindSince()
	for i := range t.all {
		s := &t.all[i]
		if s.finished && t.ends() {
			continue
		}
		var behind time.Time
		if !s.finished && (t.hasWaiting() || !t.caughtUp.Load()) {
			behind = backlog
		}
		status.AddClosed(t.time.Split, &s.time, s.id, s.finished, behind, now)
	}
}

// WatermarkStatus returns the status that a complete barrier has collected, and adds the watermarks that waiting results need.
func (ex *Execution) WatermarkStatus(acks *Acks) monitor.WatermarkStatus {
	status := acks.WatermarkStatus
	for source, w := range ex.clockWaits() {
		status.AddClock(source, w)
	}
	for _, f := range ex.build.env.Plan.Stages {
		due, waits := acks.Due[f.Head]
		if !waits || due == columnar.MinTime { // the operator cannot tell when a result is due
			continue
		}
		due = max(due, eventtime.Add(acks.Reached[f.Head].Watermark, 1)) // a forecast can be early
		w := ex.build.stages[f.Head].tasks[0].waiting
		delays := maps.Clone(w.tables)
		maps.Copy(delays, w.delays)
		for _, source := range slices.Sorted(maps.Keys(delays)) {
			status.Needs = append(status.Needs, monitor.Need{Operator: f.Head.Name, Source: source, Watermark: eventtime.Add(due, delays[source])})
		}
	}
	return status
}
