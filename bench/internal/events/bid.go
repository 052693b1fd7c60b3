// Package events makes the benchmarks' input. Each function appends event i of its kind to a
// buffer. Events depend on nothing but i, and all differ.
package events

import (
	"bytes"
	"strconv"
	"time"
)

// How many different keys bids have.
const (
	Categories = 100
	Auctions   = 10_000
	Bidders    = 1_000_000
)

// PerSecond is the rate of events in event time.
const PerSecond = 10_000

// Start is the time of event 0.
var Start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

var startMs = Start.UnixMilli()

// TimeMs returns the time of event i in Unix milliseconds.
func TimeMs(i int) int64 { return startMs + int64(i)*1000/PerSecond }

// mix spreads i over 64 bits (the finalizer of splitmix64).
func mix(i uint64) uint64 {
	i = (i ^ i>>30) * 0xBF58476D1CE4E5B9
	i = (i ^ i>>27) * 0x94D049BB133111EB
	return i ^ i>>31
}

const golden = 0x9E3779B97F4A7C15

// dice are the random numbers of one event.
type dice uint64

func diceOf(i int) dice { return dice(mix(uint64(i))) }

// roll returns a number from 0 to n-1.
func (d *dice) roll(n uint64) uint64 {
	*d += golden
	return mix(uint64(*d)) % n
}

func (d *dice) pick(words ...string) string { return words[d.roll(uint64(len(words)))] }

// number appends a text and a number.
func number(b []byte, before string, n uint64) []byte {
	return strconv.AppendUint(append(b, before...), n, 10)
}

func text(b []byte, parts ...string) []byte {
	for _, p := range parts {
		b = append(b, p...)
	}
	return b
}

var channels = [...]string{"apple", "google", "facebook", "baidu", "channel-17"}

// Bid is the tidy event: about 200 bytes of JSON with nine fields in one order. It has keys of
// three cardinalities, so that all windows read the same bytes:
//
//	{"category":17,"auction":4711,"bidder":815000,"price":62000,"channel":"apple",
//	 "url":"https://…","dateTime":1767225600000,"extra":"…","hot":true}
func Bid(b []byte, i int) []byte {
	r := mix(uint64(i) + golden)
	return BidOf(b, i, r>>24%Bidders, mix(r)%100_000, TimeMs(i))
}

// BidOf is like Bid with a given bidder, price and time.
func BidOf(b []byte, i int, bidder, price uint64, timeMs int64) []byte {
	r := mix(uint64(i) + golden)
	s := mix(r)
	b = number(b, `{"category":`, r%Categories)
	b = number(b, `,"auction":`, r>>8%Auctions)
	b = number(b, `,"bidder":`, bidder)
	b = number(b, `,"price":`, price)
	b = text(b, `,"channel":"`, channels[s>>20%uint64(len(channels))])
	b = number(b, `","url":"https://www.example.com/item.htm?query=1&id=`, s>>30%10_000)
	b = number(b, `","dateTime":`, uint64(timeMs))
	b = strconv.AppendUint(append(b, `,"extra":"`...), r, 36)
	b = strconv.AppendUint(b, s, 36)
	return append(b, `","hot":true}`...)
}

// members returns the nine `"key":value` of a bid.
func members(i int) [][]byte {
	bid := Bid(make([]byte, 0, 256), i)
	return bytes.Split(bid[1:len(bid)-1], []byte(","))
}

// object appends the members that are not nil.
func object(b []byte, members [][]byte) []byte {
	separator := byte('{')
	for _, m := range members {
		if m != nil {
			b, separator = append(append(b, separator), m...), ','
		}
	}
	return append(b, '}')
}

// SparseBid is a bid in which each of category, bidder, url, extra and hot is absent half the time.
func SparseBid(b []byte, i int) []byte {
	d, m := diceOf(i), members(i)
	for _, optional := range [...]int{0, 2, 5, 7, 8} {
		if d.roll(2) == 0 {
			m[optional] = nil
		}
	}
	return object(b, m)
}

// ShuffledBid is a bid with its keys in random order, as a hash map writes them.
func ShuffledBid(b []byte, i int) []byte {
	d, m := diceOf(i), members(i)
	for j := len(m) - 1; j > 0; j-- {
		k := d.roll(uint64(j + 1))
		m[j], m[k] = m[k], m[j]
	}
	return object(b, m)
}

// LargeBid is a bid of about 2 kB. Most of it is a list of objects, history.
func LargeBid(b []byte, i int) []byte {
	d := diceOf(i)
	b = Bid(b, i)
	b = append(b[:len(b)-1], `,"history":[`...)
	for range 12 + d.roll(9) {
		b = number(b, `{"bidder":`, d.roll(Bidders))
		b = number(b, `,"price":`, d.roll(100_000))
		b = number(b, `,"at":`, uint64(TimeMs(i))-d.roll(86_400_000))
		b = text(b, `,"note":"`, d.pick("raised by the proxy bidder", `marked as \"final\" by the buyer`, "outbid [see the terms]"))
		b = text(b, `","tags":["`, d.pick(channels[:]...), `","`, d.pick("mobile", "web"), `"]},`)
	}
	return append(b[:len(b)-1], "]}"...)
}

// TenFields is a bid with a tenth field, a float.
func TenFields(b []byte, i int) []byte {
	d := diceOf(i)
	b = Bid(b, i)
	b = strconv.AppendFloat(append(b[:len(b)-1], `,"rate":`...), float64(d.roll(100_000))/100, 'f', -1, 64)
	return append(b, '}')
}
