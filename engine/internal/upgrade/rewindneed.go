package upgrade

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/operators/columnar"
)

// A topic that has retention soon lacks a pipeline's first records, which most pipelines have long forgotten. A
// record can be left out of the backfill if all that it touches has closed at the target position:
//
//	timestamp + max_ahead + the reach of the operators downstream  <  the least watermark at the target position
//
// Its event time is then also below that of every row that matters, so it makes none of those late.

// need says which records of a topic a rewind needs.
type need struct {
	since         int64 // those with a timestamp from then on; MinTime for all
	versionsSince int64 // of a table: the rows that were valid from then on
	stateless     bool
	why, remedy   string
}

func (r *rewind) needOf(source *dsl.Node, splits shard.Splits) need {
	reach, stateful, unbounded := r.reachOf(source)
	horizon := columnar.MinTime
	if unbounded == nil {
		horizon = min(r.to, eventtime.Sub(r.closedAtTarget(source, splits), reach))
	}
	all := need{since: columnar.MinTime, versionsSince: horizon}
	switch ahead := source.EventTime; {
	case r.isTable(source):
		all.why = "its table needs all of its records"
	case !stateful || unbounded == nil && reach == 0:
		return need{since: r.to, stateless: true, why: "it has no record from before that time", remedy: "rewind to a later time, or to earliest for all that is left"}
	case unbounded != nil:
		all.why = fmt.Sprintf("the state of %s depends on all of its records", unbounded.Name)
	case eventtime.Time(horizon).IsZero():
		all.why, all.remedy = "no window has closed by then, so the state needs all of its records", "rewind to a later time"
	case ahead == nil || ahead.MaxAhead == 0:
		all.why = fmt.Sprintf("the state needs its rows from %s on, any record can hold one", secondText(horizon))
		all.remedy = "if no row's event time is far ahead of its record's timestamp, say how far with event_time.max_ahead"
	default:
		since := eventtime.Sub(horizon, ahead.MaxAhead.Microseconds())
		return need{since: since, why: fmt.Sprintf("the state needs its records from %s on, it has none from before", secondText(since)), remedy: "rewind to a later time"}
	}
	return all
}

// reachOf returns for how much event time the operators behind a source can remember a row, or one that can for ever.
func (r *rewind) reachOf(source *dsl.Node) (reach int64, stateful bool, unbounded *dsl.Node) {
	for _, n := range r.operators {
		if !slices.Contains(plan.UpstreamOf(r.plan.Graph, []*dsl.Node{n}), source) {
			continue
		}
		switch t := n.Op.Timing; {
		case t != nil && t.Reach > 0 && (len(n.TableInputs()) == 0 || plan.JoinsTable(n)):
			reach = eventtime.Add(reach, t.Reach+max(t.Lateness, t.Hold))
		case !n.Op.Lookup:
			return 0, true, n
		}
		stateful = true
	}
	return reach, stateful, nil
}

// closedAtTarget returns the least watermark with which the backfill ends in all that a source's rows meet.
func (r *rewind) closedAtTarget(source *dsl.Node, splits shard.Splits) int64 {
	least, group := r.to, r.plan.Groups[source]
	for _, n := range r.operators {
		if r.plan.Groups[n] == group {
			least = min(least, r.limit(n))
		}
	}
	for n, of := range splits {
		if r.plan.Groups[n] != group || r.isTable(n) && (n.Source.Whole || !r.plan.JoinsByTime(n)) {
			continue
		}
		for _, split := range of {
			at := r.last.Position(n, split.ID)
			if c := r.positions[committed.SplitKey{Source: n.Name, Split: split.ID}]; c != nil {
				at = c.to
			} else if !at.Known {
				at.Watermark = r.last.InitialWatermark(n, splits)
			}
			least = min(least, at.Watermark)
		}
	}
	return least
}

func secondText(micros int64) string { return eventtime.Time(micros).Format(time.RFC3339) }
