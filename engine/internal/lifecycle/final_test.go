package lifecycle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// How far windows had closed when a new file or an edit came depends on crashes and on memory. So in these scenarios
// one operator reads one stream, and its late rows go to a topic. The model bounds each row's watermark from both
// sides, and where the bounds leave it open, takes the engine's word. All results must then be those of the other rows.

// TestFinality holds law 9.
func TestFinality(t *testing.T) {
	playSeeds(t, func(seed uint64) scenario { return drawFinality(seed, (*drawer).drawFiles) }, testseed.Size(3, 100))
}

func TestFinalityOnShards(t *testing.T) {
	playSeeds(t, func(seed uint64) scenario { return drawFinality(seed, (*drawer).drawSharedTopic) }, testseed.Size(1, 6))
}

// After lateness was raised, a row for a final minute was written as all of that minute. It is late, and the
// rewind that the run names counts it.
func TestRewindCountsRowsOfFinalResults(t *testing.T) {
	withMeter(t, perMinute, func(m *meter) {
		m.closeUntil(3)
		m.run()
		m.operator = strings.Replace(perMinute, "lateness: 0s", "lateness: 1h", 1)
		write := func(at time.Time) {
			check(m.producer.Append("in", 0, minute(4).UnixMilli(), nil, fmt.Appendf(nil, `{"k":"a","v":1,"at":%d}`, at.UnixMilli())))
			check(m.producer.Flush(m.ctx))
		}
		write(minute(1).Add(time.Second))
		write(minute(64))
		p := must(engine.Open(m.options()))
		ctx, stop := context.WithTimeout(m.ctx, 4*quietTime)
		defer stop()
		check(errors.Join(p.Run(ctx), p.Close()))
		advice := regexp.MustCompile("rewind .* --to (.*)`").FindStringSubmatch(fmt.Sprint(p.Stats().Losses))
		if got := strings.Join(m.results(), " "); got != "0:6 1:6 2:6 3:1" || advice == nil {
			t.Fatalf("the results are %s, and the losses %v", got, p.Stats().Losses)
		}
		m.again(must(time.Parse(time.RFC3339, advice[1])), "0:6 1:7 2:6 3:1")
	})
}

// The wider window begins before the last final result, so the old limit would make its rows late.
func TestWidenedWindowTakesItsOwnRows(t *testing.T) {
	for want, policy := range map[string]engine.StatePolicy{"0:32": {Rebuild: []string{"op"}}, "0:13": {Drop: []string{"op"}}} {
		t.Run(want, func(t *testing.T) {
			withMeter(t, perMinute, func(m *meter) {
				m.closeUntil(3)
				m.run()
				m.operator = strings.Replace(perMinute, "1m", "5m", 1)
				for range 2 {
					check(m.producer.Append("in", 0, minute(3).UnixMilli(), nil, fmt.Appendf(nil, `{"k":"a","v":1,"at":%d}`, minute(1).UnixMilli())))
				}
				m.closeUntil(5)
				o := m.options()
				o.State = &policy
				p := must(engine.Open(o))
				ctx, stop := context.WithTimeout(m.ctx, 4*quietTime)
				defer stop()
				check(errors.Join(p.Run(ctx), p.Close()))
				if got := strings.Join(m.results(), " "); got != "0:6 1:6 2:6 "+want {
					t.Errorf("with %+v the results are %s", policy, got)
				}
			})
		})
	}
}

const lateTopic = "late"

func drawFinality(seed uint64, begin func(*drawer)) scenario {
	random := rand.New(rand.NewPCG(seed, 0))
	for {
		if d := (&drawer{Rand: random}); determined(func() { begin(d); d.drawLongerWaits(); d.drawJudgedChain() }) == nil {
			return d.scenario
		}
	}
}

// drawFiles draws a history in which most arrivals begin a file: the next day's, or one with old rows.
func (d *drawer) drawFiles() {
	s := source{name: "s1", connector: "file", splits: 1, outOfOrder: d.seconds(0, 2, 5)}
	d.keys, d.clock = 3, firstTime
	d.pipeline = pipeline{endless: d.oneIn(6), tasks: 1 + d.IntN(3), statePartitions: 1 + d.IntN(3), judged: true}
	d.history = history{d.drawPiece([]source{s}, 4)}
	for range 1 + d.IntN(4) {
		if d.oneIn(2) {
			d.history = append(d.history, run{})
		} else {
			d.drawInterlude()
		}
		if !d.pipeline.endless && !d.oneIn(4) {
			s.splits++
		}
		d.clock += d.seconds(0, 30)
		piece, daily := d.drawPiece([]source{s}, 2), !d.oneIn(3)
		for i := range piece {
			if r := &piece[i]; daily {
				r.split = s.splits - 1
			} else if d.oneIn(2) {
				r.time -= d.seconds(5, 20, 40, 90)
				r.values["at"] = timestamp(r.time)
			}
		}
		d.history = append(d.history, piece)
	}
	d.pipeline.sources = []source{s}
}

func (d *drawer) drawSharedTopic() {
	d.drawFleet()
	if s := d.pipeline.sources; len(s) > 1 || s[0].table || d.pipeline.tied || count[grow](d.history) > 0 {
		panic(undetermined("the chain needs one stream"))
	}
	d.pipeline.judged = true
}

func (d *drawer) drawLongerWaits() {
	for range pick(d, 0, 1, 2) + min(1, d.pipeline.workers) {
		wait := pick[event](d, raiseLateness(d.seconds(4, 30, 200)), raiseLateness(d.seconds(30)), putInFront{})
		d.history = slices.Insert(d.history, 1+d.IntN(len(d.history)), wait)
	}
}

// drawJudgedChain draws an operator that closes by time, and some behind it.
func (d *drawer) drawJudgedChain() {
	add := func(from string, v verb) string {
		d.pipeline.nodes = append(d.pipeline.nodes, node{name: fmt.Sprint("n", len(d.pipeline.nodes)+1), inputs: [][]string{{from}}, verb: v})
		return d.pipeline.nodes[len(d.pipeline.nodes)-1].name
	}
	d.ports = d.model(len(d.history))
	first := d.newNode(pick(d, "aggregate", "aggregate", "aggregate", "dedup", "join", "match", "quiet", "top"), "s1")
	d.pipeline.nodes = []node{first}
	d.ports = d.model(len(d.history))
	late := pick(d, slices.DeleteFunc([]string{"n1.late", "n1.left_late"}, func(port string) bool { return d.ports[port].columns == nil })...)
	switch out := d.ports["n1"]; {
	case out.table:
		d.addSink("n1")
	case d.oneIn(4) && slices.Contains(out.names(text), "k"):
		d.addSink(add(add(add("n1", table{key: []string{"k"}}), changes{read: true}), mirror{})).connector = "topic"
	default:
		d.addSink("n1")
		if d.oneIn(2) {
			n := d.newNode(pick(d, "aggregate", "dedup", "top"), "n1")
			d.addSink(add("n1", n.verb))
		}
	}
	d.pipeline.sinks = append(d.pipeline.sinks, sink{name: lateTopic, from: late, connector: "topic", target: lateTopic})
	d.drawBudgets()
	if !d.isValid() {
		panic(undetermined("the chain does not suit the history"))
	}
}

// raiseLateness adds to the lateness of every operator.
type raiseLateness int64

func (raiseLateness) String() string { return "the file is edited" }
func (raiseLateness) play(w *world)  { w.waitLonger() }

// putInFront lets the source's rows pass a dedup that drops none, and waits longer than any is delayed.
type putInFront struct{}

func (putInFront) String() string { return "the file is edited" }
func (putInFront) play(w *world)  { w.waitLonger() }

// waitLonger makes an edit that changes no result, but lowers the watermarks that operators get.
func (w *world) waitLonger() {
	w.withOldFile(w.shutDown)
	for _, s := range must(engine.PlanState(w.ctx, w.options())) {
		if s.Refused {
			violated("an edit does not keep state", "%s is %s: %s", s.Operator, s.Fate, s.Why())
		}
	}
	w.behind, w.interrupted = true, true // rows that wait in front are late in every end-of-input flush
}

// waits holds the edits of waitLonger that have been made.
type waits struct {
	lateness int64
	inFront  bool
}

func (h history) waits() (all waits) {
	for _, e := range h {
		raised, _ := e.(raiseLateness)
		all.lateness += int64(raised)
	}
	all.inFront = count[putInFront](h) > 0
	return all
}

var (
	latenessSetting = regexp.MustCompile(`lateness: (\d+)s`)
	readsSource     = regexp.MustCompile(`(from: \[|left: |right: )s1\b`)
)

// edit applies the edits to the operators of a file.
func (e waits) edit(operators string) string {
	if e.lateness > 0 {
		operators = latenessSetting.ReplaceAllStringFunc(operators, func(setting string) string {
			return "lateness: " + duration(must(strconv.ParseInt(latenessSetting.FindStringSubmatch(setting)[1], 10, 64))*second+e.lateness)
		})
	}
	if e.inFront {
		operators = readsSource.ReplaceAllString(operators, "${1}front") + "  front: {from: s1, dedup: {by: [id], within: 1s, lateness: 1h}}\n"
	}
	return operators
}

// foundLate returns the IDs of the rows that the engine has found late so far.
func (w *world) foundLate() (ids []int64) {
	for _, m := range w.readTopic(lateTopic) {
		var row struct{ ID int64 }
		check(json.Unmarshal(m.value, &row))
		ids = append(ids, row.ID)
	}
	return ids
}

// judge gives each row of the only source one watermark: the highest that it can have met if it was found late, and
// otherwise the lowest. So a row that is late without cause, or counts for a final result, differs from the model.
func (s scenario) judge(rows []row, past history) {
	var late []int64
	if s.pipeline.foundLate != nil {
		late = s.pipeline.foundLate()
	}
	closed, edited := s.surelyClosed(past)
	for i := range rows {
		x := &rows[i]
		if x.piece >= edited {
			x.watermark = never
		}
		if x.watermark = max(x.watermark, closed[x.piece]); slices.Contains(late, x.values["id"].(int64)) {
			x.watermark = x.watermarkAtMost
		}
		x.watermarkAtMost = x.watermark
	}
}

// surelyClosed returns, for each arrival, a watermark that the first operator has reached before. It also returns the
// number of arrivals before the first edit, after which watermarks mean less.
func (s scenario) surelyClosed(past history) (closed []int64, edited int) {
	type file struct {
		watermark, begins int64
		old, superseded   bool
	}
	var files []file
	reached, highest, before, undisturbed := int64(never), int64(never), int64(never), true
	grown, outOfOrder := map[int]bool{}, s.pipeline.sources[0].outOfOrder
	edited = len(past.pieces())
	for _, e := range past {
		switch e := e.(type) {
		case arrive:
			closed = append(closed, reached)
			for _, r := range e {
				for len(files) <= r.split {
					files = append(files, file{watermark: never, begins: never})
				}
				f := &files[r.split]
				if f.watermark == never {
					f.begins, f.old = r.time, false
				}
				f.watermark, f.superseded, grown[r.split] = max(f.watermark, r.time-outOfOrder), false, true
				highest = max(highest, f.watermark)
			}
		case run:
			if s.pipeline.endless || edited < len(past.pieces()) {
				continue
			}
			began, least := int64(never), int64(1<<62)
			for _, f := range files {
				began = max(began, f.begins)
			}
			for i := range files {
				f := &files[i]
				// In an earlier run a file may have followed others, at most up to before.
				f.superseded = f.superseded || undisturbed && f.old && began != never && began >= max(f.watermark, before)
				if f.old, f.begins = true, never; !f.superseded || grown[i] {
					least = min(least, f.watermark)
				}
			}
			if len(files) > 0 {
				reached = max(reached, least)
			}
			before, undisturbed, grown = highest, true, map[int]bool{}
		case raiseLateness, putInFront:
			edited = min(edited, len(closed))
		case budget:
		default:
			undisturbed = false // a new file may have begun in a run that did not see the old ones end
		}
	}
	return closed, edited
}
