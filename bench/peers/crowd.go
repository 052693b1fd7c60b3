package main

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/millrace/millrace/bench/internal/events"
)

// A crowd is many bidders, and what each must have bid in the end. Bidders are numbered from 0, and
// their ids are scattered, so that neighbors in time are not neighbors on disk.
type crowd struct {
	bids, total []uint32 // by number
	events      int      // so far
	later       int64    // milliseconds that are added to the time of events
}

func newCrowd(size int) *crowd {
	return &crowd{bids: make([]uint32, size), total: make([]uint32, size)}
}

const (
	idMask = 1<<48 - 1
	// scatter × gather = 1, modulo 2^48.
	scatter, gather = 0x79B97F4A7C15, 0x83E19937733D
)

// bid is a generator for the next bid of a bidder.
func (c *crowd) bid(b []byte, bidder int) (event []byte, topic string, key int) {
	price := uint64(c.events) * scatter >> 20 % 1000
	c.events++
	if c.later == 0 {
		c.bids[bidder]++
		c.total[bidder] += uint32(price)
	}
	at := events.TimeMs(c.events/10) + c.later // a day holds eight billion
	return events.BidOf(b, c.events, uint64(bidder)*scatter&idMask, price, at), "bid", c.events
}

// between returns the bidders from first up to end, once each.
func between(first, end int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := first; i < end && yield(i); i++ {
		}
	}
}

// mostlyHot returns n bidders, of whom nine in ten are among the last hundredth of the crowd.
func (c *crowd) mostlyHot(n int) iter.Seq[int] {
	return func(yield func(int) bool) {
		rng, size := rand.New(rand.NewPCG(1, 1)), len(c.bids)
		for i := 0; i < n; i++ {
			bidder := size - 1 - rng.IntN(size/100)
			if i%10 == 0 {
				bidder = rng.IntN(size)
			}
			if !yield(bidder) {
				return
			}
		}
	}
}

// check takes a bidder's result. It must come once.
func (c *crowd) check(result string) error {
	var got [3]uint64 // bidder, bids, total
	members := strings.Split(strings.Trim(result, "{}"), ",")
	for i := range min(len(members), len(got)) {
		_, value, _ := strings.Cut(members[i], ":")
		got[i], _ = strconv.ParseUint(value, 10, 64) // 0 is wrong, too
	}
	i := got[0] * gather & idMask
	if i >= uint64(len(c.bids)) || c.bids[i] == 0 {
		return fmt.Errorf("the result %s is unknown or repeated", result)
	}
	if got[1] != uint64(c.bids[i]) || got[2] != uint64(c.total[i]) {
		return fmt.Errorf("the result %s should have %d bids for %d", result, c.bids[i], c.total[i])
	}
	c.bids[i] = 0
	return nil
}

// missing returns an error unless check has had every bidder.
func (c *crowd) missing() error {
	n := 0
	for _, bids := range c.bids {
		n += int(min(bids, 1))
	}
	if n > 0 {
		return fmt.Errorf("%d of %d results are missing", n, len(c.bids))
	}
	return nil
}
