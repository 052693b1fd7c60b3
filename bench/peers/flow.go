package main

import (
	"bytes"
	"iter"
	"strconv"
	"time"

	"github.com/millrace/millrace/bench/internal/events"
)

const (
	requestsPerSecond = 200
	requestEvery      = time.Second / requestsPerSecond
	// headSpan is the event time that a flow's head covers. It is two windows, so that one closes in the warm-up.
	headSpan = 20 * time.Second
)

// A flow is the input of a steady work. Its head is a backlog that warms the job up, and has negative numbers.
// From event 0 on, the time of an event is events.Start plus the time at which its request is due. Closers end it.
type flow struct {
	rate            int // events per second
	head            int // events
	leadIn, counted time.Duration
	keys            int  // if not 0, the head has each of so many bidders once, and the rest has them at random
	paired          bool // every other event is the payment for the bid of a second before
	unique          bool // every event has a new ID, and the closers repeat IDs
}

// eventsIn returns how many events the requests of a span of time hold.
func (f flow) eventsIn(d time.Duration) int { return int(d/requestEvery) * f.rate / requestsPerSecond }

func (f flow) firstCloser() int { return f.eventsIn(f.leadIn) + f.eventsIn(f.counted) }

// closers returns two events for each partition, since there can be two topics.
func (f flow) closers(partitions int) iter.Seq[int] {
	if f.unique {
		return between(f.firstCloser(), f.firstCloser()+repeats)
	}
	return between(f.firstCloser(), f.firstCloser()+2*partitions)
}

func (f flow) timeMs(i int) int64 {
	at := time.Duration(i/f.eventsIn(requestEvery)) * requestEvery
	switch {
	case i < 0 && f.unique:
		at = uniqueSpan / time.Duration(f.head) * time.Duration(i)
	case i >= f.firstCloser() && f.unique: // each moves the watermark past the ones before
		at = f.leadIn + f.counted + time.Duration(1+i-f.firstCloser())*time.Second
	case i < 0:
		at = headSpan / time.Duration(f.head) * time.Duration(i)
	case i >= f.firstCloser():
		at = f.leadIn + f.counted + time.Minute
	}
	return events.Start.Add(at).UnixMilli()
}

// event is the flow's generator.
func (f flow) event(b []byte, i int) (event []byte, topic string, key int) {
	random := uint64(i) * scatter & idMask >> 16
	bidder, keyedBy := random%events.Bidders, `"bidder":`
	topic = "bid"
	switch {
	case f.unique:
		return f.uniqueEvent(b, i), topic, 0
	case f.keys > 0 && i < 0: // short, to fill the state sooner
		b = strconv.AppendInt(append(b, `{"price":1,"bidder":`...), int64(f.head+i), 10)
		return append(b, '}'), topic, f.head + i
	case f.keys > 0:
		bidder = random % uint64(f.keys)
	case f.paired && i&1 == 0:
		bidder = uint64(f.head + (i+f.rate)>>1)
	case f.paired:
		bidder, topic = uint64(f.head+i>>1), "payment"
	default:
		keyedBy = `"auction":`
	}
	event = events.BidOf(b, i, bidder, random%100_000, f.timeMs(i))
	if i >= f.firstCloser() {
		return event, topic, i / 2
	}
	return event, topic, int(numberAfter(event[len(b):], keyedBy))
}

// numberAfter returns the integer or time that follows a name in a flat JSON object, or 0.
func numberAfter(object []byte, name string) int64 {
	_, rest, _ := bytes.Cut(object, []byte(name))
	end := bytes.IndexAny(rest, ",}")
	if end < 1 {
		return 0
	}
	n, _ := strconv.ParseInt(normal(string(rest[:end])), 10, 64)
	return n
}

// resultDue returns how long after event 0 a result could first be known. A window waits a second for late events.
func resultDue(result []byte) time.Duration {
	ms := numberAfter(result, `"dateTime":`)
	if ms == 0 {
		ms = numberAfter(result, `"window_end":`) + 1000
	}
	return time.UnixMilli(ms).Sub(events.Start)
}
