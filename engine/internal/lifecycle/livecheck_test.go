package lifecycle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// inFlight is how long a result can take from a source's watermark to the sink, while no worker comes or goes.
const inFlight = 2 * time.Second

// An audit is a pipeline's topics at one moment. The checks see only those, and no watermark of the engine.
type audit struct {
	*stage
	input   []liveRow // in order of time
	late    []liveRow
	want    []liveResult // without the late rows
	got     bag
	written map[string]time.Time // when the sink first got each result
	windows *audit               // only the input of the pipeline whose windows it reads, if there is one
}

// audit reads the outputs first, so that the input has all their rows.
func (s *stage) audit() audit {
	a := audit{stage: s, got: bag{}, written: map[string]time.Time{}}
	for _, m := range s.world.readTopicFrom(s.output(), s.starts[s.output()]) {
		if m.value == nil {
			continue
		}
		if v := decodeValues(m.value); v["final"] != false {
			shown := v.format(s.verb.columns())
			a.got[shown]++
			if a.got[shown] == 1 {
				a.written[shown] = m.written
			}
		}
	}
	late := s.rowsOf(s.lateOutput())
	a.input = s.rowsOf(s.topics...)
	writer := s.world.stages[0]
	if _, hasWindows := writer.verb.(liveWindow); hasWindows && writer != s {
		a.windows = &audit{stage: writer, input: writer.rowsOf(writer.topics...)}
	}
	var counted []liveRow
	for _, r := range a.input {
		if slices.ContainsFunc(late, func(l liveRow) bool { return l.id == r.id }) {
			a.late = append(a.late, r)
		} else {
			counted = append(counted, r)
		}
	}
	a.want = backlogResults(s.verb, counted)
	return a
}

// rowsOf returns the rows of some topics in order of time.
func (s *stage) rowsOf(topics ...string) (rows []liveRow) {
	for _, topic := range topics {
		for _, m := range s.world.readTopicFrom(topic, s.starts[topic]) {
			v := decodeValues(m.value)
			rows = append(rows, liveRow{
				id: v["id"].(int64), v: v["v"].(int64), k: v["k"].(string),
				at: must(time.Parse(time.RFC3339, v[s.column].(string))), split: fmt.Sprint(topic, "/", m.partition), arrived: m.written,
			})
		}
	}
	slices.SortFunc(rows, func(a, b liveRow) int { return a.at.Compare(b.at) })
	return rows
}

// check returns the first violation, or nil. The sink must have the results that are due at a watermark.
func (a audit) check(watermark time.Time) *violation {
	for _, r := range a.late {
		if !slices.ContainsFunc(a.want, func(x liveResult) bool { return a.excuses(x, r) || a.meetsUnevenStep(x, r) }) {
			return newViolation("an ordered row is late", "%s has dropped row %d", a.name, r.id)
		}
	}
	due, most := bag{}, bag{}
	for _, x := range a.want {
		shown := a.show(x)
		most[shown] += 1 + a.repeats
		if !x.due.After(watermark) {
			due[shown]++
		}
		if written, ok := a.written[shown]; ok && x.due.After(a.highestWatermark(written)) {
			return newViolation("a result comes too early", "%s has written %s", a.name, shown)
		}
	}
	if surplus := a.got.minus(most); surplus != nil {
		return newViolation("a result is wrong", "%s should not have\n%s", a.output(), lines(surplus))
	}
	if lacks := due.minus(a.got); lacks != nil {
		return newViolation("a result that is due does not come", "%s lacks\n%s", a.output(), lines(lacks))
	}
	return nil
}

func (a audit) show(x liveResult) string { return x.values.format(a.verb.columns()) }

// excuses reports whether the clock had closed the time of r, by emitting x, when r arrived.
func (a audit) excuses(x liveResult, r liveRow) bool {
	written, ok := a.written[a.show(x)]
	if !ok || !a.hasClock() || !x.due.After(r.at) || r.arrived.Sub(x.last.arrived) < a.idle {
		return false
	}
	return written.Sub(r.arrived) <= inFlight
}

// meetsUnevenStep reports whether r arrived just after the clock had passed x. Several workers take that step up to a second apart.
func (a audit) meetsUnevenStep(x liveResult, r liveRow) bool {
	if a.workers == 1 || !a.hasClock() || !x.due.After(r.at) || r.arrived.Sub(x.last.arrived) < a.idle {
		return false
	}
	passed := func(ago time.Duration) bool { return !x.due.After(a.highestWatermark(r.arrived.Add(-ago))) }
	return passed(time.Millisecond) && !passed(inFlight+time.Second)
}

// highestWatermark returns the highest one that the rows and the clock allow at a moment.
func (a audit) highestWatermark(now time.Time) (highest time.Time) {
	// A writer's window has set late rows aside, so its reader waits for no disorder. The reader's clock starts from there too.
	outOfOrder := a.outOfOrder
	if a.windows != nil {
		outOfOrder = 0
	}
	for _, r := range a.input {
		w := r.at.Add(-outOfOrder)
		if a.hasClock() {
			w = w.Add(max(0, now.Sub(r.arrived)-a.idle+time.Millisecond)) // records' timestamps are rounded down
		}
		if !r.arrived.After(now) && w.After(highest) {
			highest = w
		}
	}
	// Unless it has on_silence: advance, the reader passes its own rows, up to the writer's watermark.
	if a.windows != nil && !a.hasClock() {
		if w := a.windows.highestWatermark(now).Add(time.Microsecond - a.windows.verb.(liveWindow).size); w.After(highest) {
			highest = w
		}
	}
	return highest
}

// leastWatermark returns the one that the rows must lead to without the clock.
func (a audit) leastWatermark() time.Time {
	newest := map[string]time.Time{} // by source, or by partition if none follows the others
	for _, r := range a.input {
		name := r.split
		if a.idle > 0 {
			name, _, _ = strings.Cut(name, "/")
		}
		newest[name] = r.at
	}
	if len(newest) < len(a.topics) || a.idle == 0 && len(newest) < len(a.topics)*a.partitions {
		return origin
	}
	disorder := a.outOfOrder
	if writer := a.world.stages[0]; a.windows == nil { // a copy passes on the disorder that it allows
		disorder = max(disorder, writer.outOfOrder)
	}
	return slices.MinFunc(slices.Collect(maps.Values(newest)), time.Time.Compare).Add(-disorder)
}

// tell adds the rows and results to the story.
func (a audit) tell() {
	for _, r := range a.input {
		late := ""
		if slices.Contains(a.late, r) {
			late = ", which is late"
		}
		a.world.tell(r.arrived, "  %s gets row %d of %s at %s%s", r.split, r.id, r.k, r.at.Format(clockFormat), late)
	}
	if _, copies := a.verb.(liveCopy); !copies {
		for shown, written := range a.written {
			a.world.tell(written, "  %s writes %s", a.name, shown)
		}
	}
}
