package aggregate

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// setMove describes the copy of elements from one table to another. from and to are indexes of tables of elements.
//
// A call that shares a set can also have elements in its own set, and moves each to the shared set when a row with that
// value arrives; see aggfunc.NewSharedDistinct. So elements that cannot keep their bits go to the call's own set, and
// no two moves write the same key.
type setMove struct {
	replayed bool // the source is the replay
	from, to int
	// bits pairs each call's bit in a shared source with its bit in the destination, which is 0 for the call's own set.
	// It is nil if the source is not shared.
	bits [][2]uint64
	// repicker is set if the source is a different excerpt of the same list.
	repicker aggfunc.Repicker
}

// word returns the word of an element in the destination, and whether the element belongs there.
func (m *setMove) word(source uint64) (word uint64, wanted bool) {
	if m.bits == nil {
		return source, true
	}
	for _, pair := range m.bits {
		if source&pair[0] != 0 {
			word, wanted = word|pair[1], true
		}
	}
	return word, wanted
}

// setMoves returns the moves that give each call its elements.
func (v *converter) setMoves() (moves []setMove) {
	for i, from := range v.from {
		k, replayed := &v.now.calls[i], from == nil
		if !k.plan.Elements || k.shared && k.bit == 0 || replayed && v.Replay == nil {
			continue
		}
		if replayed {
			from = k
		}
		if !from.plan.Elements { // an excerpt finds the values in the list
			continue
		}
		own := setMove{replayed: replayed, from: from.location.Element, to: k.location.Element}
		if k.repicks(from) {
			own.repicker = k.plan.New(k.location).(aggfunc.Repicker)
		}
		moves = append(moves, own)
		if from.bit == 0 {
			continue
		}
		at := slices.IndexFunc(moves, func(m setMove) bool { return m.to == k.set })
		switch {
		case replayed || k.bit == 0 || at >= 0 && moves[at].from != from.set:
			own.from, own.bits = from.set, [][2]uint64{{from.bit, 0}}
			moves = append(moves, own)
		case at >= 0:
			moves[at].bits = append(moves[at].bits, [2]uint64{from.bit, k.bit})
		default:
			moves = append(moves, setMove{from: from.set, to: k.set, bits: [][2]uint64{{from.bit, k.bit}}})
		}
	}
	return moves
}

// elements converts the tables of elements, whose spaces begin at first. Their groups must be converted already.
func (v *converter) elements(first uint8, groups spaceTables, covered coverageFunc) error {
	for i := range max(v.was.elements, v.now.elements) {
		v.claimed[int(first)+i] = true
	}
	for _, m := range v.setMoves() {
		view, layout := v.From, v.was.elementLayout(m.from)
		var owners *elementOwners
		if m.replayed {
			view, layout = v.Replay, v.now.elementLayout(m.from)
			owners = &elementOwners{groups: groups, covered: covered, key: v.now.key, sessions: v.now.reserved == spanWords}
		}
		from, err := view.Paged(first+uint8(m.from), layout)
		if err != nil {
			return err
		}
		to, err := v.To.Paged(first+uint8(m.to), v.now.elementLayout(m.to))
		if err != nil {
			return err
		}
		if err := v.moveSet(&m, from, to, groups.to, layout.Words > 0, owners); err != nil {
			return err
		}
	}
	return nil
}

// moveSet copies the elements that m describes. owners is nil unless the elements come from the replay.
func (v *converter) moveSet(m *setMove, from, to, groups *statestore.Tables, hasWord bool, owners *elementOwners) error {
	var words []uint64
	var key []byte
	return v.eachPage(from, func(ns int64, page *statestore.Table, slots []statestore.Slot) (err error) {
		v.keys.Reset()
		words = words[:0]
		for _, s := range slots {
			word, wanted := uint64(0), true
			if hasWord {
				word, wanted = m.word(page.Words()[s])
			}
			key = page.Key(key[:0], s)
			if m.repicker != nil {
				wanted = aggfunc.IsExcerptValue(key[columnar.KeyLen(key, v.now.key):])
			}
			if wanted && owners != nil {
				if wanted, err = owners.adopt(ns, page.Partition(s), key); err != nil {
					return err
				}
			}
			if wanted {
				v.keys.Add(page.Partition(s), key, nil)
				words = append(words, word)
			}
		}
		t := to.At(ns)
		added, err := v.keys.Upsert(t)
		for i := 0; i < len(added) && err == nil; i++ {
			if words[i] != 0 {
				t.Words()[added[i]] = words[i]
			}
		}
		if err != nil || m.repicker == nil {
			return err
		}
		return v.repick(m, groups.At(ns), t, added)
	})
}

// repick updates the results of an excerpt for a page of copied values, so that a group can have any size.
func (v *converter) repick(m *setMove, groups, elements *statestore.Table, added []statestore.Slot) error {
	var key []byte
	v.found.Reset()
	for _, s := range added {
		key = elements.Key(key[:0], s)
		v.found.Add(elements.Partition(s), key[:columnar.KeyLen(key, v.now.key)], nil)
	}
	if _, err := v.found.Upsert(groups); err != nil {
		return err
	}
	g := aggfunc.Groups{Table: groups, Elements: make([]*statestore.Table, m.to+1)}
	g.Elements[m.to] = elements
	return m.repicker.Repick(&g)
}

// elementOwners finds the stored groups of the replay's elements.
type elementOwners struct {
	groups   spaceTables
	covered  coverageFunc
	key      []columnar.Kind
	sessions bool

	// The cached result of find, which holds for the elements that begin with prefix.
	ns        int64
	partition int32
	prefix    []byte
	known     bool
	adopted   bool
	start     uint64 // the spanStart word of the stored session
}

// adopt reports whether an element of the replay belongs to a stored group. The key of an element that a session has
// carried contains the session's start. adopt overwrites it with the start of the stored session, which can have begun
// earlier.
func (o *elementOwners) adopt(ns int64, partition int32, element []byte) (bool, error) {
	if o.sessions && ns == releasedElements {
		return false, nil
	}
	n, carried := columnar.KeyLen(element, o.key), o.sessions && ns == carriedElements
	prefix := element[:n]
	if carried {
		prefix = element[:n+8]
	}
	if !o.known || ns != o.ns || partition != o.partition || !bytes.Equal(prefix, o.prefix) {
		o.ns, o.partition = ns, partition
		o.prefix, o.known = append(o.prefix[:0], prefix...), true
		if err := o.find(n, carried); err != nil {
			return false, err
		}
	}
	if carried {
		binary.BigEndian.PutUint64(element[n:], o.start)
	}
	return o.adopted, nil
}

// find sets o.adopted and o.start for o.prefix, which begins with a group's key of n bytes.
func (o *elementOwners) find(n int, carried bool) error {
	panes := []int64{o.ns}
	if carried {
		panes = o.groups.replay.Namespaces(nil)
	}
	o.adopted = false
	for _, pane := range panes {
		replayed, err := fetchGroup(o.groups.replay, pane, o.partition, o.prefix[:n])
		if err != nil {
			return err
		}
		if replayed.table == nil || carried && replayed.words()[spanStart] != binary.BigEndian.Uint64(o.prefix[n:]) {
			continue
		}
		old, err := fetchGroup(o.groups.from, pane, o.partition, o.prefix[:n])
		if o.adopted = old.table != nil && o.covered(pane, old, replayed) != foreignRows; o.adopted && carried {
			o.start = old.words()[spanStart]
		}
		return err
	}
	return nil
}

func fetchGroup(family *statestore.Tables, ns int64, partition int32, key []byte) (group, error) {
	t := family.Lookup(ns)
	if t == nil {
		return group{}, nil
	}
	slot, found, err := t.FetchKey(partition, key)
	if !found {
		return group{}, err
	}
	return group{t, slot}, err
}
