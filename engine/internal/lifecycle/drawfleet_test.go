package lifecycle

import (
	"fmt"
	"slices"
	"time"
)

// drawFleet draws the sources and the history of a pipeline that several workers share. Every such
// history waits until the pipeline is distributed, and ends in a cut.
func (d *drawer) drawFleet() {
	d.keys = 6
	d.pipeline = pipeline{
		endless: true, tied: d.oneIn(6), tasks: 1 + d.IntN(3), statePartitions: pick(d, 2, 3, 4, 4, 5), seed: d.Uint64(),
		workers: pick(d, 2, 2, 3, 3, 4), opening: pick(d, openingNone, openingStopped, openingKilled),
		pace: pick(d, time.Millisecond, 50*time.Millisecond, 300*time.Millisecond),
	}
	d.drawSharedSources()
	d.clock = firstTime
	growing := slices.DeleteFunc(slices.Clone(d.pipeline.sources), func(s source) bool { return s.ends || s.table && d.oneIn(3) })
	d.history = history{d.drawPiece(d.pipeline.sources, 3), regroup{}}
	if d.pipeline.opening != openingNone && d.oneIn(2) {
		d.history = d.history[:1]
	}
	for range 1 + d.IntN(4) {
		if d.oneIn(2) {
			d.drawUpheaval()
		}
		if d.oneIn(2) {
			d.history = append(d.history, stumble{d.IntN(d.pipeline.workers), 1 + d.IntN(8)})
		}
		d.history = append(d.history, d.drawPiece(growing, 1))
		d.drawUpheaval()
	}
	d.drawGrowth()
}

func (d *drawer) drawSharedSources() {
	n := 1 + d.IntN(3)
	topic := d.IntN(n) // a pipeline that reads none is not distributed
	for i := range n {
		s := source{name: fmt.Sprint("s", i+1), connector: "topic", splits: 1 + d.IntN(4), table: d.oneIn(5) || i > 0 && d.oneIn(3)}
		if i != topic && s.table {
			s.connector = pick(d, "topic", "file", "journal")
		} else if i != topic && d.oneIn(3) {
			s.connector, s.ends = "file", d.oneIn(2)
		}
		if s.table && s.connector != "topic" {
			s.splits = 1
		}
		if s.history = s.table && s.connector != "file" && d.oneIn(2); !s.table {
			s.outOfOrder = d.seconds(0, 2, 5)
		}
		d.pipeline.sources = append(d.pipeline.sources, s)
	}
}

// drawUpheaval draws a change to the fleet. Some are pairs, in which a fault meets a cut.
func (d *drawer) drawUpheaval() {
	workers := d.pipelineAfter(len(d.history)).workers
	when := func() moment {
		return moment{pick(d, 0, d.IntN(workers), d.IntN(workers), d.IntN(workers+1)), d.step()}
	}
	fault := func(at moment) event {
		lasts := pick(d, time.Second, 6*time.Second, 9*time.Second, 20*time.Second)
		return pick[event](d, kill{at, pick(d, diskKept, diskPowerless)}, kill{at, diskLost}, suspend{at, lasts}, disconnect{at, lasts})
	}
	one, other := when(), when()
	back, joins, stable := boot{one.machine}, boot{d.IntN(machines)}, pass(2500*time.Millisecond)
	resize := rescale(1 + d.IntN(machines-1))
	d.history = append(d.history, pick(d, []history{
		{run{}},
		{joins},
		{fault(one)},
		{fault(one), back},
		{fault(one), pass(7 * time.Second), back},
		{fault(one), fault(other), back},
		{retire{one}},
		{retire{one}, back},
		{retire{one}, fault(other), back},
		{retire{one}, regroup{}, back, stable, fault(other)},
		{resize},
		{resize, joins, regroup{}},
		{resize, joins, stable, fault(other)},
		{rescale(1), regroup{}},
		{reword{}},
		{reword{}, fault(one), back},
		{crash{d.step(), false}, reword{}},
		{recess{hold: d.oneIn(2)}},
		{stop{d.step()}},
		{stop{d.step()}, wipe{}},
		{crash{d.step(), d.oneIn(2)}},
	}...)...)
}

// drawGrowth lets a topic begin with one partition less.
func (d *drawer) drawGrowth() {
	s := pick(d, d.pipeline.sources...)
	if s.connector != "topic" || s.table || s.splits == 1 || !d.oneIn(3) {
		return
	}
	at, latest := 1+d.IntN(len(d.history)), int64(0)
	for i, e := range d.history {
		a, _ := e.(arrive)
		for j, r := range a {
			if i < at {
				latest = max(latest, r.time)
			}
			if r.source == s.name && r.split == s.splits-1 && (i < at || r.time < latest) {
				a[j].split = 0
			}
		}
	}
	d.history = slices.Insert(d.history, at, event(grow(s.name)))
}

// drawSkew lets the splits wait for each other.
func (d *drawer) drawSkew() {
	if d.oneIn(3) {
		d.try(1, func() { d.pipeline.maxSkew = d.seconds(1, 5, 20) })
	}
}
