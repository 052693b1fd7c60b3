package table

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// side is where a row's value lies relative to a cutoff.
type side uint8

const (
	passedForGood side = iota // no later cutoff is as low as the value
	passed                    // the cutoff may still fall back
	notPassed
	sides

	sideBits = 2
)

// cutoffs holds, for each side, the least value that belongs on that side.
type cutoffs [sides]int64

func (c cutoffs) sideOf(value int64) side {
	switch {
	case value >= c[notPassed]:
		return notPassed
	case value >= c[passed]:
		return passed
	}
	return passedForGood
}

// clockIndex finds the rows that one bound's cutoff has crossed. Each side but passedForGood has a table of
// entries: a row's value, followed by its key.
type clockIndex struct {
	expr.ClockBound
	clock *expr.Eval
	cutoffs
	family *statestore.Tables
	first  int64 // the namespace of side 0

	// These two limits let most epochs skip the search for crossed entries.
	least   [sides]int64 // no entry of the side is lower
	ceiling int64        // all entries of passed are lower

	added, removed [sides]statekey.Builder
	cursor         statestore.Cursor
	key            []byte
}

func newClockIndex(b expr.ClockBound, family *statestore.Tables, number int) *clockIndex {
	x := &clockIndex{ClockBound: b, clock: b.Clock.New(), family: family, first: int64(number) << sideBits, ceiling: columnar.MaxTime}
	for s := range sides {
		x.cutoffs[s], x.least[s] = columnar.MinTime, columnar.MinTime
		x.added[s].Reset()
		x.removed[s].Reset()
	}
	return x
}

func (x *clockIndex) cutoffsAt(now int64) (cutoffs, error) {
	present, err := x.clock.At(now)
	lowest, earlierErr := x.clock.At(now - x.Setback.Microseconds())
	if err := cmp.Or(err, earlierErr); err != nil {
		return cutoffs{}, fmt.Errorf("compute the bound by now(): %w", err)
	}
	return cutoffs{columnar.MinTime, min(lowest, present) + x.Shift, present + x.Shift}, nil
}

// mayCross reports whether an entry may be on the wrong side under the cutoffs c.
func (x *clockIndex) mayCross(c cutoffs) bool {
	return x.least[notPassed] < c[notPassed] || x.least[passed] < c[passed] || x.ceiling > c[notPassed]
}

// eachCrossed calls visit with the entries that are on the wrong side, a page at a time. The caller must move them.
func (x *clockIndex) eachCrossed(visit func(page *statestore.Table, entries []statestore.Slot) error) error {
	for s := passed; s < sides; s++ {
		if x.least[s] >= x.cutoffs[s] {
			continue
		}
		err := x.each(s, statestore.Span{From: timeKey(x.least[s]), To: timeKey(x.cutoffs[s])}, func(page *statestore.Table, entries []statestore.Slot) error {
			x.least[s] = x.valueIn(page, entries[len(entries)-1])
			return visit(page, entries)
		})
		if err == nil {
			err = x.findLeast(s)
		}
		if err != nil {
			return err
		}
	}
	if cutoff := x.cutoffs[notPassed]; x.ceiling > cutoff {
		if err := x.each(passed, statestore.Span{From: timeKey(cutoff)}, visit); err != nil {
			return err
		}
		x.ceiling = cutoff
	}
	return nil
}

// findLeast sets x.least[s] to the value of the least entry that stays on side s.
func (x *clockIndex) findLeast(s side) error {
	x.least[s] = columnar.MaxTime
	return x.each(s, statestore.Span{From: timeKey(x.cutoffs[s]), Limit: 1}, func(page *statestore.Table, entries []statestore.Slot) error {
		x.least[s] = x.valueIn(page, entries[0])
		return nil
	})
}

func (x *clockIndex) each(s side, span statestore.Span, visit func(page *statestore.Table, entries []statestore.Slot) error) error {
	entries, c := x.family.Lookup(x.first+int64(s)), &x.cursor
	if entries == nil {
		return nil
	}
	span.Partition = statestore.AllPartitions
	for c.Open(entries, span); c.Next(); {
		if err := visit(c.Page, c.Slots); err != nil {
			return err
		}
	}
	return c.Err()
}

func (x *clockIndex) valueIn(page *statestore.Table, entry statestore.Slot) int64 {
	x.key = page.Key(x.key[:0], entry)
	return columnar.FromOrderedInt64(binary.BigEndian.Uint64(x.key))
}

// indexEntry is the side and the value under which a clockIndex has a row. The zero value means that the row has no
// entry.
type indexEntry struct {
	side  side
	value int64
}

// move queues the replacement of a row's entry. The next call of write stores it.
func (x *clockIndex) move(partition int32, key []byte, from, to indexEntry) {
	if from == to {
		return
	}
	if from.side != passedForGood {
		x.key = appendValue(x.key[:0], from.value)
		x.removed[from.side].Add(partition, x.key, key)
	}
	if to.side != passedForGood {
		x.key = appendValue(x.key[:0], to.value)
		x.added[to.side].Add(partition, x.key, key)
		x.least[to.side] = min(x.least[to.side], to.value)
	}
	if to.side == passed {
		x.ceiling = max(x.ceiling, to.value+1)
	}
}

// write stores the moves that are queued.
func (x *clockIndex) write() error {
	for s := passed; s < sides; s++ {
		if len(x.removed[s].Hash)+len(x.added[s].Hash) == 0 {
			continue
		}
		entries := x.family.At(x.first + int64(s))
		if err := RemoveKeys(entries, &x.removed[s]); err != nil {
			return err
		}
		if _, err := x.added[s].Upsert(entries); err != nil {
			return err
		}
		x.removed[s].Reset()
		x.added[s].Reset()
	}
	return nil
}

func appendValue(dst []byte, value int64) []byte {
	return binary.BigEndian.AppendUint64(dst, columnar.OrderedInt64(value))
}
