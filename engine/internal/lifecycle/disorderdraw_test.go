package lifecycle

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// A disorderDrawer draws the input and the history of a disorderScenario. A law draws the files.
type disorderDrawer struct {
	*drawer
	disorderScenario
	ages []time.Duration // a row that is out of order is at most one of these old
}

func newDisorderDrawer(seed, law uint64) *disorderDrawer {
	d := &disorderDrawer{drawer: &drawer{Rand: rand.New(rand.NewPCG(seed, law))}}
	d.input = disorderInput{sources: []string{"in0"}, partitions: pick(d.drawer, 1, 2, 2, 3), inFiles: d.oneIn(8)}
	return d
}

func (d *disorderDrawer) then(steps ...disorderStep) { d.steps = append(d.steps, steps...) }

func (d *disorderDrawer) send(rows []plannedRow) {
	for _, r := range rows {
		d.then(r)
	}
}

// upTo returns whole milliseconds.
func (d *disorderDrawer) upTo(most time.Duration) time.Duration {
	return time.Duration(d.Int64N(most.Milliseconds()+1)) * time.Millisecond
}

// addFile adds a pipeline. body is its file from the sources on.
func (d *disorderDrawer) addFile(name, body string) {
	workers := pick(d.drawer, 1, 1, 1, 2)
	if d.input.inFiles && d.files == nil {
		workers = 1
	}
	d.files = append(d.files, liveFile{name: name, workers: workers, text: fileHead(name, workers) + body})
}

// drawSteps draws the whole history. A law passes the step that it wants after some incidents.
func (d *disorderDrawer) drawSteps(expect disorderStep) {
	if d.oneIn(3) {
		d.drawBudget()
	}
	if d.oneIn(3) {
		d.send(d.drawBacklog(90 * time.Second))
	}
	for _, stage := range d.Perm(len(d.files)) {
		d.then(workerStep{startWorkers{stage: stage}})
	}
	for range 2 + d.IntN(2) {
		d.send(d.drawSteady(1 + d.IntN(6)))
		switch n := d.IntN(10); {
		case n < 3:
			d.drawOutage()
		case n < 4:
			d.drawStall()
		case n < 8:
			d.drawDowntime(d.IntN(len(d.files)))
		default:
			d.then(expect)
		}
	}
	d.send(d.drawSteady(d.IntN(4)))
}

func (d *disorderDrawer) drawBudget() {
	d.then(budgetStep{pick[int64](d.drawer, 0, 0, 16<<10), pick[int64](d.drawer, 300, 64<<20), pick(d.drawer, time.Second, time.Hour)})
}

// drawRow returns a row of the present, which can come from a wrong clock.
func (d *disorderDrawer) drawRow() plannedRow {
	r := plannedRow{partition: d.IntN(d.input.partitions), k: pick(d.drawer, "a", "a", "b", "c"), round: pick(d.drawer, 0, 0, time.Second)}
	if !d.oneIn(8) {
		r.v = d.Int64N(7)
	}
	if d.oneIn(12) {
		r.clockOff = pick(d.drawer, oneDay, oneDay, oneYear, -oneDay, -oneYear)
		r.stamps = d.oneIn(2)
	}
	return r
}

// drawSteady returns rows that are sent as they happen, or out of order.
func (d *disorderDrawer) drawSteady(n int) (rows []plannedRow) {
	for range n {
		r := d.drawRow()
		r.wait = d.upTo(pick(d.drawer, 0, 700*time.Millisecond))
		switch d.IntN(6) {
		case 0, 1, 2:
			r.age = d.upTo(pick(d.drawer, d.ages...))
		case 3:
			r.ofNewest = true
			r.age = pick(d.drawer, d.ages...) + pick(d.drawer, 0, 0, time.Microsecond)
		}
		rows = append(rows, r)
	}
	return rows
}

// drawBacklog returns the rows of some time that has passed: in order, device by device, or shuffled.
func (d *disorderDrawer) drawBacklog(span time.Duration) []plannedRow {
	rows := make([]plannedRow, 2+d.IntN(12))
	for i := range rows {
		rows[i] = d.drawRow()
		rows[i].age = d.upTo(span)
	}
	if !d.oneIn(4) {
		slices.SortFunc(rows, func(a, b plannedRow) int { return cmp.Compare(b.age, a.age) })
	}
	if d.oneIn(3) {
		slices.SortStableFunc(rows, func(a, b plannedRow) int { return cmp.Compare(a.k, b.k) })
	}
	return rows
}

// drawOutage lets the input pause while the workers run. Long pauses are rare, since virtual seconds cost processor time.
func (d *disorderDrawer) drawOutage() {
	lasts := pick(d.drawer, 5*time.Second, 45*time.Second, 90*time.Second)
	if d.oneIn(150) {
		lasts = 2 * time.Hour
	}
	d.then(standstill(lasts))
	d.send(d.drawBacklog(lasts + pick(d.drawer, 0, d.ages[0])))
}

// drawStall lets the first partition keep its rows for longer than the default of idle, while the others get theirs.
func (d *disorderDrawer) drawStall() {
	lasts := pick(d.drawer, 40*time.Second, 90*time.Second)
	rows := d.drawSteady(4 + d.IntN(6))
	gap := (lasts / time.Duration(len(rows))).Truncate(time.Millisecond)
	var kept []plannedRow
	for i, r := range rows {
		d.then(standstill(gap))
		r.wait = 0
		if r.partition > 0 {
			d.then(r)
			continue
		}
		r.ofNewest = false
		r.age += gap * time.Duration(len(rows)-1-i)
		kept = append(kept, r)
	}
	d.send(kept)
}

// drawDowntime lets input pile up for workers that have ended.
func (d *disorderDrawer) drawDowntime(stage int) {
	workers := d.files[stage].workers
	d.then(pick[disorderStep](d.drawer,
		workerStep{endWorkers{stage, workers, false}}, workerStep{endWorkers{stage, workers, true}}, workerStep{endWorkers{stage, 1, d.oneIn(2)}},
		crashStage(stage), wipeStage(stage)))
	lasts := pick(d.drawer, 0, 0, 5*time.Second, 90*time.Second)
	if d.oneIn(12) {
		lasts = 3 * time.Hour
		for other, f := range d.files {
			d.then(workerStep{endWorkers{other, f.workers, false}})
		}
	}
	d.then(standstill(lasts))
	d.send(d.drawBacklog(lasts + d.ages[0]))
	if d.oneIn(4) {
		d.drawBudget()
	}
	if d.oneIn(3) {
		d.then(workerStep{startWorkers{stage, 1 + d.IntN(40)}})
	}
	for other := range d.files {
		d.then(workerStep{startWorkers{stage: other}})
	}
}

// addCopier adds a pipeline without state, which writes the input to the topic copies.
func (d *disorderDrawer) addCopier(eventTime string) {
	const body = `sources:
  in0: {%s%s}
operators:
  all: {from: in0, filter: id > 0}
sinks:
  out: {from: all, topic: copies%s}
`
	d.addFile("writer", fmt.Sprintf(body, d.input.connector("in0"), eventTime, pick(d.drawer, "", ", key: k")))
}
