package dataflow

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/operators/columnar"
)

// This file collects at a barrier what tells users why results wait; see monitor.Fronts.

// behindAfter is how old a split's unread input must be to count as a backlog.
const behindAfter = 2 * time.Second

// lastRow is when a task has last read a row, and the highest watermark after one. Before that it describes the task's start.
type lastRow struct {
	at        time.Time
	watermark int64
}

// reportFront adds the task's splits to the fronts of a barrier.
func (s *splitTask) reportFront(acks *Acks, writer string) {
	t := s.node.EventTime
	if t == nil || t.Arrival || s.table != nil && !s.table.isAwaited() || s.released || s.ended.Load() {
		return
	}
	front := monitor.SourceFront{Idle: t.Idle, Waits: t.Waits, Topic: connectors.LogTopic(s.node.Source) != "", Newest: s.lastRow.watermark, LastRow: s.lastRow.at}
	front.Newest = max(front.Newest, eventtime.Sub(s.clock.maxEvent, s.clock.disorder)) // a writer can hold the watermark below that
	if h := s.clock.hold; h != nil {
		front.Writer = h.Pipeline
	}
	if s.shared != nil {
		s.shared.addSplits(&front)
	} else {
		split := monitor.SplitFront{ID: s.split.ID, Watermark: s.clock.watermark, LastRow: s.lastRow.at, Behind: s.behindSince(), Writer: writer}
		front.AddSplit(split, s.clock.isIdle || s.table != nil && s.table.isIdle(s.clock, time.Now()))
	}
	acks.mu.Lock()
	defer acks.mu.Unlock()
	acks.Fronts.Add(s.node.Name, front)
}

// behindSince returns since when the task has had a backlog, or zero.
func (s *splitTask) behindSince() time.Time {
	since := time.UnixMicro(max(s.asOf.at.Load(), s.asOf.began))
	if time.Since(since) < behindAfter {
		return time.Time{}
	}
	return since
}

func (t *sharedTask) addSplits(front *monitor.SourceFront) {
	now, behind := time.Since(t.started), t.behindSince()
	for i := range t.all {
		s := &t.all[i]
		if s.finished && t.ends() {
			continue
		}
		split := monitor.SplitFront{ID: s.id, Watermark: s.watermark, LastRow: t.started.Add(s.quietSince)}
		if !s.finished && (t.hasWaiting() || !t.caughtUp.Load()) {
			split.Behind = behind
		}
		if !t.lastRow.at.After(t.started) { // it has read no row yet
			front.Newest = max(front.Newest, s.watermark)
		}
		front.AddSplit(split, s.finished && t.isIdle(s, now))
	}
}

// Fronts returns those of a complete barrier, with the watermarks that results need.
func (ex *Execution) Fronts(acks *Acks) monitor.Fronts {
	fronts := acks.Fronts
	fronts.Clocks = ex.clockWaits()
	byName := func(a, b *dsl.Node) int { return strings.Compare(a.Name, b.Name) }
	for _, f := range ex.build.env.Plan.Stages {
		due, waits := acks.Due[f.Head]
		if !waits || due == columnar.MinTime { // it cannot tell
			continue
		}
		due = max(due, eventtime.Add(acks.Reached[f.Head].Watermark, 1)) // a forecast can be early
		w := ex.build.stages[f.Head].tasks[0].waiting
		delays := maps.Clone(w.tables)
		maps.Copy(delays, w.delays)
		for _, source := range slices.SortedFunc(maps.Keys(delays), byName) {
			fronts.Needs = append(fronts.Needs, monitor.Need{Operator: f.Head.Name, Source: source.Name, Watermark: eventtime.Add(due, delays[source])})
		}
	}
	return fronts
}
