package lifecycle

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// ownLateTopic gets the late rows of the pipeline main if no sink does.
const ownLateTopic = "main" + topicname.LateSuffix

// TestBounds holds law 19.
func TestBounds(t *testing.T) { playDisorder(t, drawBounds, testseed.Size(12, 100)) }

// boundLaw is law 19. The pipeline main writes its results to main-out.
type boundLaw struct {
	bound    time.Duration
	verb     liveVerb
	keptIn   string // the topic of late rows
	shuffled bool   // a writer without event time has changed the order of rows, so any row can be late
	closers  int    // the partitions that get the last rows; the others become idle

	closed time.Time // the watermark that those rows must lead to; zero before them
}

func drawBounds(seed uint64) disorderScenario {
	d := newDisorderDrawer(seed, 19)
	l := boundLaw{bound: pick(d.drawer, 0, 2*time.Second, 5*time.Second, time.Minute), closers: d.input.partitions}
	if d.oneIn(8) {
		l.closers = 1
	}
	d.ages = []time.Duration{l.bound, l.bound, l.bound + 3*time.Second, l.bound + time.Minute}
	size := pick(d.drawer, time.Second, 4*time.Second, 10*time.Second)
	emit := pick(d.drawer, "on_close", "on_close", "on_change")
	l.verb = pick[liveVerb](d.drawer,
		liveWindow{size, size, emit}, liveWindow{size, size, emit}, liveWindow{2 * size, size, "on_close"}, liveWindow{size, 0, emit},
		liveDedup{size}, liveJoin{size, "inner"}, liveJoin{size, "left"})
	_, joins := l.verb.(liveJoin)

	eventTime := fmt.Sprintf(", event_time: {field: at, out_of_order: %v}", l.bound)
	sources := fmt.Sprintf("  in0: {%s%s}\n", d.input.connector("in0"), eventTime)
	operators, from, late := "", "in0", "op.late"
	switch {
	case joins && d.oneIn(2):
		d.input.sources = []string{"in0", "in1"}
		sources += fmt.Sprintf("  in1: {%s%s}\n", d.input.connector("in1"), eventTime)
		from = "{left: in0, right: in1}"
	case joins:
		operators = "  even: {from: in0, filter: id % 2 == 0}\n  odd: {from: in0, filter: id % 2 == 1}\n"
		from = "{left: even, right: odd}"
	case d.oneIn(4):
		l.shuffled = d.oneIn(3)
		d.addCopier(map[bool]string{false: eventTime}[l.shuffled])
		sources = fmt.Sprintf("  in0: {topic: copies, %s%s}\n", disorderSchema, eventTime)
	}
	if joins {
		late = "[op.left_late, op.right_late]"
	}
	operators += fmt.Sprintf("  op: {from: %s, %s}\n", from, strings.NewReplacer(", lateness: 0s", "", "sum(v)", "sum(id * id)").Replace(l.verb.String()))

	sinks := "  out: {from: op, topic: main-out}\n"
	l.keptIn = pick(d.drawer, "main-late", "main-errors", ownLateTopic)
	switch l.keptIn {
	case "main-late":
		sinks += fmt.Sprintf("  late: {from: %s, topic: main-late}\n", late)
	case "main-errors":
		sinks += "  failed: {from: errors, topic: main-errors}\n"
	}
	d.addFile("main", fmt.Sprintf("sources:\n%soperators:\n%ssinks:\n%s", sources, operators, sinks))
	d.drawSteps(standstill(inFlight))
	d.law = l
	return d.disorderScenario
}

// finish sends later rows, so that the results of all others are due, except those of rows that are dated ahead.
func (l boundLaw) finish(w *disorderWorld) {
	const longestReach = 21 * time.Second // of a row's results
	time.Sleep(l.bound + longestReach)
	l.closed = time.Now().Add(-l.bound - time.Second)
	for partition := range l.closers {
		for _, k := range liveKeys { // a writer spreads them over its partitions
			plannedRow{wait: time.Millisecond, partition: partition, k: k}.play(w)
		}
	}
	w.law = l
	awaitLaw(stallTime).play(w)
}

// check takes the kept rows from the product, and demands that the results have exactly the others.
func (l boundLaw) check(w *disorderWorld) *violation {
	got := bag{}
	for _, m := range w.readTopic("main-out") {
		if v := decodeValues(m.value); m.value != nil && v["final"] != false {
			got[v.format(l.verb.columns())]++
		}
	}
	kept := l.keptRows(w)
	var counted []liveRow
	for _, r := range inTimeOrder(w.sent) {
		switch {
		case kept[r.id] > 1:
			violated("a late row is kept twice", "%s has row %d %d times", l.keptIn, r.id, kept[r.id])
		case kept[r.id] == 0:
			counted = append(counted, liveRow{id: r.id, k: r.k, v: r.id * r.id, at: r.at})
		case r.behind <= l.bound && !l.shuffled:
			violated("a row within the bound is late", "%s has row %d", l.keptIn, r.id)
		}
	}
	due, all := bag{}, bag{}
	for _, x := range backlogResults(l.verb, counted) {
		shown := x.values.format(l.verb.columns())
		all[shown]++
		if !x.due.After(l.closed) {
			due[shown]++
		}
	}
	if lacks, surplus := due.minus(got), got.minus(all); lacks != nil || surplus != nil {
		return newViolation("results and late rows do not account for all rows", "with the late rows %v, main-out lacks\n%s\nand should not have\n%s", kept, lines(lacks), lines(surplus))
	}
	return nil
}

// keptRows counts the late rows by their ids. An error row has the late one in its column row.
func (l boundLaw) keptRows(w *disorderWorld) map[int64]int {
	kept := map[int64]int{}
	for _, m := range w.readTopic(l.keptIn) {
		var late struct {
			ID  int64
			Row struct{ ID int64 }
		}
		check(json.Unmarshal(m.value, &late))
		id := max(late.ID, late.Row.ID)
		if !slices.Contains(idsOf(w.sent), id) {
			violated("a late row is damaged", "%s has %s", l.keptIn, m.value)
		}
		kept[id]++
	}
	return kept
}
