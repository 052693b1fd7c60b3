package lifecycle

import (
	"cmp"
	"iter"
	"math/rand/v2"
	"slices"
	"time"
)

var liveKeys = []string{"a", "b", "c", "d"}

// A liveDrawer draws a liveScenario. Its windows and idles are short, since virtual seconds cost processor time.
type liveDrawer struct {
	*drawer
	liveScenario
	shares []int // the partitions that get rows, the busy ones several times
}

func drawLive(seed uint64) liveScenario {
	d := &liveDrawer{drawer: &drawer{Rand: rand.New(rand.NewPCG(seed, 16))}}
	d.drawFiles()
	for partition := range d.files[0].partitions {
		d.shares = append(d.shares, slices.Repeat([]int{partition}, pick(d.drawer, 0, 1, 4, 4))...)
	}
	d.shares = append(d.shares, d.IntN(d.files[0].partitions))
	if d.oneIn(3) {
		d.then(d.drawPause(0))
	}
	for _, i := range d.Perm(len(d.files)) {
		d.then(startWorkers{stage: i})
	}
	for range 2 + d.IntN(3) {
		d.then(steady(d.drawRows(d.IntN(8), 700*time.Millisecond)))
		d.drawIncident()
	}
	return d.liveScenario
}

func (d *liveDrawer) then(s liveStep) { d.steps = append(d.steps, s) }

// lasting picks a number of seconds.
func (d *liveDrawer) lasting(seconds ...time.Duration) time.Duration {
	return pick(d.drawer, seconds...) * time.Second
}

// upTo returns whole milliseconds, at least one.
func (d *liveDrawer) upTo(most time.Duration) time.Duration {
	return time.Duration(1+d.Int64N(most.Milliseconds())) * time.Millisecond
}

func (d *liveDrawer) drawFiles() {
	reader := d.drawFile("reader")
	size := d.lasting(1, 2, 4)
	emit := pick(d.drawer, "on_close", "on_close", "on_change")
	reader.verb = pick[liveVerb](d.drawer,
		liveWindow{size, size, emit}, liveWindow{size, size, emit}, liveWindow{2 * size, size, "on_close"}, liveWindow{size, 0, emit},
		liveTop{size}, liveDedup{size}, liveSums{}, liveJoin{size, "inner"}, liveJoin{size, "left"})
	if d.oneIn(2) {
		if _, joins := reader.verb.(liveJoin); joins && !d.oneIn(3) {
			reader.topics = []string{"even", "odd"}
		}
		d.files = []liveFile{reader}
		return
	}
	writer := d.drawFile("writer")
	reader.topics = []string{writer.output()}
	reader.column = pick(d.drawer, "at", "seen", "window_start")
	switch reader.column {
	case "at":
		writer.verb = liveCopy{"at", 0}
	case "seen":
		writer.verb = liveCopy{"seen", d.lasting(0, 0, -20, 20)}
	default:
		size := d.lasting(1, 2)
		writer.verb = liveWindow{size, size, "on_close"}
	}
	d.files = []liveFile{writer, reader}
}

func (d *liveDrawer) drawFile(name string) liveFile {
	f := liveFile{
		name: name, topics: []string{"in"}, partitions: pick(d.drawer, 1, 2, 3, 3, 5), column: "at",
		outOfOrder: d.lasting(0, 0, 1), idle: d.lasting(0, 1, 1, 1, 2, 4), slow: d.oneIn(4), workers: pick(d.drawer, 1, 1, 1, 2),
	}
	f.waits = f.idle > 0 && d.oneIn(2)
	return f
}

func (d *liveDrawer) drawRows(n int, longestGap time.Duration) (rows []drawnRow) {
	for range n {
		rows = append(rows, drawnRow{d.upTo(longestGap), pick(d.drawer, d.shares...), pick(d.drawer, liveKeys...)})
	}
	return rows
}

// drawPause keeps rows that can span more or less time than the pause.
func (d *liveDrawer) drawPause(about time.Duration) inputPause {
	first := d.files[0]
	return inputPause{
		lasts: about + d.upTo(time.Second), rows: d.drawRows(d.IntN(24), d.lasting(1, 1, 3)), order: d.Perm(first.partitions),
		spread: pick(d.drawer, 0, followDelay, cmp.Or(first.idle, 3*time.Second)*4/5),
	}
}

func (d *liveDrawer) drawIncident() {
	switch n := d.IntN(10); {
	case n < 4:
		d.then(d.drawPause(d.files[0].idle + d.lasting(0, 1, 3, 8)))
	case n < 7:
		d.drawDowntime(pick(d.drawer, 0, d.IntN(len(d.files))))
	case n < 9:
		d.then(expect{clock: len(d.files) == 1 || d.oneIn(3)})
	case d.files[len(d.files)-1].hasClock():
		d.then(rewindReader{}) // after a rewind to a time, some rows that were late count
	default:
		d.then(rewindReader{d.lasting(0, 3, 8)})
	}
}

// drawDowntime lets input pile up for workers that have ended.
func (d *liveDrawer) drawDowntime(stage int) {
	workers := d.files[stage].workers
	d.then(endWorkers{stage, pick(d.drawer, 1, workers, workers), d.oneIn(3)})
	lasts := d.lasting(0, 3, 6)
	if d.oneIn(8) {
		lasts += writerTimeout + 5*time.Second
	}
	d.then(d.drawPause(lasts))
	if d.oneIn(3) {
		d.then(startWorkers{stage, 1 + d.IntN(40)})
	}
	d.then(startWorkers{stage: stage})
}

func (liveScenario) isValid() bool { return true }

// smaller yields the scenarios that lack one step.
func (s liveScenario) smaller() iter.Seq[liveScenario] {
	return func(yield func(liveScenario) bool) {
		for i := range slices.Backward(s.steps) {
			if !yield(liveScenario{s.files, slices.Delete(slices.Clone(s.steps), i, i+1)}) {
				return
			}
		}
	}
}
