package dataflow

import (
	"math"
	"time"
)

const (
	// assumedBytesPerSecond sizes the first epochs.
	assumedBytesPerSecond = 16 << 20
	// leastPacedBytes is the input below which an epoch's time says nothing about its rows.
	leastPacedBytes = 16 << 10
)

// pace limits an epoch's input to what the tasks can work off in its time.
//
// A timer cannot do that. When it fires, the splits have filled the inboxes, and the operators behind a table have not
// even begun: they get their rows at the barrier. The zero value has no limit.
type pace struct {
	target time.Duration
	bytes  float64
}

func newPace(target time.Duration) pace {
	return pace{target: target, bytes: max(assumedBytesPerSecond*target.Seconds(), leastPacedBytes)}
}

// limit returns the bytes that the next epoch may read.
func (p *pace) limit() int64 {
	if p.target == 0 {
		return math.MaxInt64
	}
	return int64(p.bytes)
}

// observe learns from an epoch that has read that many bytes under that limit. One that was on time with less
// has waited for its input.
func (p *pace) observe(read, limit int64, took time.Duration) {
	late := took > p.target+p.target/4
	if read < leastPacedBytes || read <= limit && !late {
		return
	}
	growth := min(float64(p.target)/float64(max(took, 1)), 2)
	p.bytes = max(float64(read)*growth, leastPacedBytes)
}

// Pace sizes later epochs by the time that one took until its barrier had passed.
func (ex *Execution) Pace(acks *Acks, took time.Duration) {
	ex.build.pace.observe(acks.input.read.Load(), acks.input.timely, took)
}
