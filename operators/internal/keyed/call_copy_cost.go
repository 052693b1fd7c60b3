package keyed

import (
	"slices"
	"time"
)

// An operator that could cache its states times a few of its rows' calls, and warns if it mostly copies states that a run
// would have kept decoded.

const (
	// callsPerSample makes reading the clock negligible. It is prime, so that keys which take turns are all sampled.
	callsPerSample = 251
	// samplesPerVerdict is enough for a pause of the process not to decide.
	samplesPerVerdict = 32
	// callOverhead is about what the operator spends on a row outside its call.
	callOverhead = 500 * time.Nanosecond
)

// copyCost holds the samples since the last verdict.
type copyCost struct {
	calls   int // since the last sample
	samples int

	total     time.Duration
	avoidable time.Duration // the part of total that a cache would save
	longest   time.Duration // of the samples in avoidable. It does not count, since the process may have been paused
}

// samplesNext reports whether the next call of a row should be timed.
func (o *operator) samplesNext() bool {
	if !o.config.CouldCache {
		return false
	}
	o.copies.calls++
	return o.copies.calls >= callsPerSample && !o.warnedOfCopies.Load()
}

// callTimedRow is callRow, and takes a sample.
func (o *operator) callTimedRow(item int) error {
	c, slots := &o.copies, o.agenda.slots
	size := len(o.agenda.entry(item).state())
	var callback time.Duration
	o.callbackTime = &callback
	began := time.Now()
	err := o.callRow(item)
	took := time.Since(began)
	o.callbackTime = nil

	c.calls = 0
	c.samples++
	c.total += took + callOverhead
	if size > largeState && slices.Contains(slots[max(item-maxRunCalls, 0):item], slots[item]) {
		c.avoidable += took - callback
		c.longest = max(c.longest, took-callback)
	}
	if c.samples < samplesPerVerdict {
		return err
	}
	if c.avoidable-c.longest > (c.total-c.longest)/2 && !o.warnedOfCopies.Swap(true) {
		o.ctx.Log().Warn("copying its state for each row takes most of the operator's time; set CacheState in its Process, "+
			"once the state shares no slice, map or pointer and its times are in UTC", "verb", o.config.Verb)
	}
	*c = copyCost{}
	return err
}
