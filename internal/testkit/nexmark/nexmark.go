// Package nexmark generates the events of the Nexmark benchmark, for bench and conformance.
package nexmark

import (
	"math"
	"math/rand/v2"
	"strconv"
)

// Nexmark models an auction site. Of every 50 events the first is a person, the next three are
// auctions, and the others are bids. They refer to recent people and auctions, to a few that are yet
// to come, and often to a hot one, which changes with every hundredth.
const (
	Cycle            = 50
	auctionsPerCycle = 3
	firstID          = 1000
	activePeople     = 1000
	openAuctions     = 100
	idsAhead         = 10
	hotEvery         = 100
	// longestAuctionMs is twice the time in which openAuctions begin, at 10 000 events a second.
	longestAuctionMs = 2 * openAuctions * Cycle / auctionsPerCycle / 10
)

// Generator makes the events of the topics person, auction and bid.
type Generator struct {
	Seed   uint64
	TimeMs func(i int) int64 // of event i
	Prices int               // how many different prices can occur; few make ties
}

// Event appends event i to b, as JSON. It depends on nothing but g and i. Events with one key belong in one partition.
func (g Generator) Event(b []byte, i int) (text []byte, topic string, key int) {
	e := event{text: append(b, '{')}
	e.random.Seed(g.Seed+uint64(i), 0x9E3779B97F4A7C15*uint64(i))
	lastPerson, place := i/Cycle, i%Cycle
	lastAuction := lastPerson*auctionsPerCycle + min(place, auctionsPerCycle) - 1
	now := int(g.TimeMs(i))
	switch {
	case place == 0:
		topic, key = "person", lastPerson
		e.number("id", firstID+key)
		e.string("name", e.pick("Ada", "Bo", "Chen", "Dara", "Emil", "Femi", "Gita", "Hugo"), " ", e.letters(7))
		e.string("email", e.letters(7), "@", e.letters(5), ".example")
		e.string("creditCard", strconv.Itoa(1e15+e.below(9e15)))
		e.string("city", e.pick("Bend", "Boise", "Cheyenne", "Eugene", "Fresno", "Phoenix", "Seattle", "Tucson"))
		e.string("state", e.pick("AZ", "CA", "ID", "OR", "WA", "WY"))
		e.string("extra", e.letters(130))
	case place <= auctionsPerCycle:
		topic, key = "auction", lastAuction
		opening := e.price(g.Prices)
		e.number("id", firstID+key)
		e.string("itemName", e.letters(12))
		e.string("description", e.letters(50))
		e.number("initialBid", opening)
		e.number("reserve", opening+e.price(g.Prices))
		e.number("expires", now+1+e.below(longestAuctionMs))
		e.number("seller", firstID+e.recent(lastPerson, activePeople, 4, 0))
		e.number("category", 10+e.below(5))
		e.string("extra", e.letters(390))
	default:
		auction := e.recent(lastAuction, openAuctions, 2, 0)
		topic, key = "bid", auction+auction/hotEvery // spreads the hot auctions too
		e.number("id", i)
		e.number("auction", firstID+auction)
		e.number("bidder", firstID+e.recent(lastPerson, activePeople, 4, 1))
		e.number("price", e.price(g.Prices))
		e.channel()
		e.string("extra", e.letters(68))
	}
	e.number("dateTime", now)
	return append(e.text[:len(e.text)-1], '}'), topic, key
}

// event is a JSON object under construction.
type event struct {
	text   []byte
	random rand.PCG
}

func (e *event) name(name string) []byte {
	return append(append(append(e.text, '"'), name...), `":`...)
}

func (e *event) number(name string, n int) {
	e.text = append(strconv.AppendInt(e.name(name), int64(n), 10), ',')
}

func (e *event) string(name string, parts ...string) {
	e.text = append(e.name(name), '"')
	for _, p := range parts {
		e.text = append(e.text, p...)
	}
	e.text = append(e.text, `",`...)
}

// channel adds one of four large channels, or of 10 000 small ones, most of which have an id in their URL.
func (e *event) channel() {
	name, query := e.pick("Apple", "Google", "Facebook", "Baidu"), ""
	if e.below(2) == 0 {
		n := e.below(10_000)
		name = "channel-" + strconv.Itoa(n)
		if n%10 != 0 {
			query = "&channel_id=" + strconv.Itoa(n*7919)
		}
	}
	e.string("channel", name)
	e.string("url", "https://www.example.com/", e.letters(5), "/", e.letters(5), "/", e.letters(5), "/item.htm?query=1", query)
}

// recent returns one of the n ids up to last or just after it, once in so many times; otherwise the hot id.
func (e *event) recent(last, n, onceIn, hotOffset int) int {
	if e.below(onceIn) > 0 {
		return last/hotEvery*hotEvery + hotOffset
	}
	first := max(0, last+1-n)
	return first + e.below(last+1-first+idsAhead)
}

// price returns cents from one dollar to a million, evenly spread over the powers of ten.
func (e *event) price(steps int) int {
	return int(math.Round(100 * math.Pow(10, float64(e.below(steps))/(float64(steps)/6))))
}

func (e *event) below(n int) int { return int(e.random.Uint64() % uint64(n)) }

func (e *event) pick(words ...string) string { return words[e.below(len(words))] }

// letters returns n random letters, give or take a fifth.
func (e *event) letters(n int) string {
	n += e.below(2*(n/5)+1) - n/5
	return alphabetSoup[e.below(len(alphabetSoup)-n):][:n]
}

var alphabetSoup = func() string {
	var e event
	soup := make([]byte, 1<<18)
	for i := range soup {
		soup[i] = byte('a' + e.below(26))
	}
	return string(soup)
}()
