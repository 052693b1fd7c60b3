package top

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// streamRanker ranks the rows of a stream. No row is retracted, so a group needs only its top rows.
//
// A row that ranks below the last row of a full group, or below enough rows of its batch, is dropped without being
// encoded. The others are candidates: they wait in memory, and are merged into their groups together, so that a long
// ranking is rewritten once for many rows.
//
// A group's second blob holds the sort keys of its rows, each after its length as a uvarint. Its
// word is the number of rows, plus the length of the last sort key << 32.
type streamRanker struct {
	*topRows
	candidates []candidate
	data       []byte   // their sort keys and values
	byGroup    []uint64 // a group's slot << 32 | the index of a candidate
	merged     int      // bytes that the last merge wrote

	rows         []int32
	slots        []statestore.Slot
	inBatch      []uint64    // like byGroup, with indexes into rows
	best         [][]byte    // sort keys
	leaders      [1021]int32 // by slot, modulo a prime: the index in rows of a group's best row so far; it can be outdated
	group        []candidate
	keys, ranked []byte
}

// candidate locates a row in streamRanker.data: its sort key begins at key, and its values at values.
// No sort key is a prefix of another, so the bytes of both order the rows.
type candidate struct{ key, values, end int }

// minMergeBytes is the size of the candidates from which they are merged before the epoch ends.
// That raises the bar for the rows that follow.
const minMergeBytes = 256 << 10

// open moves the sort keys of state version 1 into the groups. It kept them as a table's elements.
func (r *streamRanker) open(v *statestore.View) error {
	tables, err := v.Paged(elementSpace, elementLayout)
	if err != nil || tables.Lookup(0) == nil {
		return err
	}
	elements, groups := tables.At(0), r.groups.At(0)
	if err := elements.FetchAll(); err != nil { // that version held them all in memory
		return err
	}
	var key []byte
	var one statekey.Builder
	for _, e := range elements.Slots(nil) {
		key = elements.Key(key[:0], e)
		n := columnar.KeyLen(key, r.keyKinds)
		group, err := one.UpsertOne(groups, elements.Partition(e), key[:n])
		if err != nil {
			return err
		}
		groups.Words()[group] = 0 // so that the merge reads no stored rows
		order, values := splitElement(key[n:])
		for range min(elements.Words()[e], uint64(r.limit)) {
			r.stage(group, order, values)
		}
	}
	tables.Drop(0)
	return r.rankPending()
}

func (r *streamRanker) add(b *columnar.Batch, sel []int32, order *columnar.Keys) error {
	groups := r.groups.At(0)
	r.slots, r.rows = slices.Grow(r.slots[:0], len(sel))[:len(sel)], r.rows[:0]
	if err := groups.Fetch((*statestore.Keys)(b.Keys), sel, r.slots); err != nil {
		return err
	}
	words := groups.Words()
	for j, i := range sel {
		if s := r.slots[j]; s != 0 && int(uint32(words[s])) == r.limit {
			keys := groups.Blob(s, sortKeysBlob)
			if bytes.Compare(order.Key(i), keys[len(keys)-int(words[s]>>32):]) > 0 {
				continue
			}
		}
		r.rows = append(r.rows, i)
	}
	if len(r.rows) == 0 {
		return nil
	}
	if err := groups.Upsert((*statestore.Keys)(b.Keys), r.rows, r.slots); err != nil {
		return err
	}
	if r.limit == 1 {
		return r.replaceFirst(groups, b, order)
	}
	r.dropOutranked(order)
	r.values.Of(b.Select(r.rows), r.columns)
	for j, i := range r.rows {
		r.stage(r.slots[j], order.Key(i), r.values.Key(i))
	}
	if len(r.data) < max(minMergeBytes, r.merged) {
		return nil
	}
	return r.rankPending()
}

// replaceFirst merges r.rows into groups of one row. These are cheap to rewrite, so no candidate waits or is sorted.
func (r *streamRanker) replaceFirst(groups *statestore.Table, b *columnar.Batch, order *columnar.Keys) error {
	for j, s := range r.slots[:len(r.rows)] {
		leader := &r.leaders[s%uint32(len(r.leaders))]
		if k := int(*leader); k < j && r.slots[k] == s {
			if c := bytes.Compare(order.Key(r.rows[j]), order.Key(r.rows[k])); c > 0 {
				r.slots[j] = 0
				continue
			} else if c < 0 {
				r.slots[k] = 0
			}
		}
		*leader = int32(j)
	}
	r.dropUnslotted()
	r.values.Of(b.Select(r.rows), r.columns)
	for j, i := range r.rows {
		key := order.Key(i)
		r.data = append(append(r.data[:0], key...), r.values.Key(i)...)
		if err := r.merge(groups, r.slots[j], []candidate{{0, len(key), len(r.data)}}); err != nil {
			return err
		}
	}
	return nil
}

// dropOutranked removes from r.rows and r.slots the rows that enough others of their batch and group precede.
func (r *streamRanker) dropOutranked(order *columnar.Keys) {
	r.inBatch = r.inBatch[:0]
	for j := range r.rows {
		r.inBatch = append(r.inBatch, uint64(r.slots[j])<<32|uint64(j))
	}
	slices.Sort(r.inBatch)
	key := func(entry uint64) []byte { return order.Key(r.rows[uint32(entry)]) }
	for rest := r.inBatch; len(rest) > 0; {
		var group []uint64
		if group, rest = firstGroup(rest); len(group) <= r.limit {
			continue
		}
		best := r.best[:0]
		for _, entry := range group {
			if k := key(entry); len(best) < r.limit || bytes.Compare(k, best[r.limit-1]) < 0 {
				at, _ := slices.BinarySearchFunc(best, k, bytes.Compare)
				best = slices.Insert(best[:min(len(best), r.limit-1)], at, k)
			}
		}
		for _, entry := range group {
			if bytes.Compare(key(entry), best[r.limit-1]) > 0 { // their values decide between equal ones
				r.slots[uint32(entry)] = 0
			}
		}
		r.best = best
	}
	r.dropUnslotted()
}

// dropUnslotted removes from r.rows and r.slots the rows whose slot is 0.
func (r *streamRanker) dropUnslotted() {
	kept := 0
	for j, i := range r.rows {
		if r.slots[j] != 0 {
			r.rows[kept], r.slots[kept] = i, r.slots[j]
			kept++
		}
	}
	r.rows = r.rows[:kept]
}

// firstGroup splits sorted entries, which have a group's slot in their high half, after those of the first group.
func firstGroup(entries []uint64) (group, rest []uint64) {
	n := 1
	for n < len(entries) && entries[n]>>32 == entries[0]>>32 {
		n++
	}
	return entries[:n], entries[n:]
}

func (r *streamRanker) stage(group statestore.Slot, order, values []byte) {
	at := len(r.data)
	r.data = append(append(r.data, order...), values...)
	r.byGroup = append(r.byGroup, uint64(group)<<32|uint64(len(r.candidates)))
	r.candidates = append(r.candidates, candidate{at, at + len(order), len(r.data)})
}

// rankPending merges the candidates into their groups.
func (r *streamRanker) rankPending() error {
	groups := r.groups.At(0)
	slices.Sort(r.byGroup)
	r.merged = 0
	for rest := r.byGroup; len(rest) > 0; {
		var entries []uint64
		entries, rest = firstGroup(rest)
		r.group = r.group[:0]
		for _, entry := range entries {
			r.group = append(r.group, r.candidates[uint32(entry)])
		}
		slices.SortFunc(r.group, func(a, b candidate) int { return bytes.Compare(r.data[a.key:a.end], r.data[b.key:b.end]) })
		if err := r.merge(groups, statestore.Slot(entries[0]>>32), r.group); err != nil {
			return err
		}
	}
	r.candidates = r.candidates[:0]
	r.data = r.data[:0]
	r.byGroup = r.byGroup[:0]
	return nil
}

// merge stores the best of a group's rows and its sorted candidates.
func (r *streamRanker) merge(groups *statestore.Table, s statestore.Slot, candidates []candidate) error {
	have := storedRows{keys: groups.Blob(s, sortKeysBlob), rest: groups.Blob(s, rankedBlob), left: uint32(groups.Words()[s])}
	have.advance(r.kinds)
	r.keys, r.ranked = r.keys[:0], r.ranked[:0]
	var order, values []byte
	rows := 0
	for ; rows < r.limit && (have.order != nil || len(candidates) > 0); rows++ {
		if len(candidates) > 0 {
			c := candidates[0]
			order, values = r.data[c.key:c.values], r.data[c.values:c.end]
		}
		if len(candidates) == 0 || have.precedes(order, values) {
			order, values = have.order, have.values
			have.advance(r.kinds)
		} else {
			candidates = candidates[1:]
		}
		r.keys, r.ranked = append(binary.AppendUvarint(r.keys, uint64(len(order))), order...), append(r.ranked, values...)
	}
	r.merged += len(r.keys) + len(r.ranked)
	groups.Words()[s] = uint64(len(order))<<32 | uint64(rows)
	if err := groups.SetBlob(s, sortKeysBlob, r.keys); err != nil {
		return err
	}
	return groups.SetBlob(s, rankedBlob, r.ranked)
}

// storedRows reads a group's rows in order.
type storedRows struct {
	order, values []byte // of the current row; nil after the last
	keys, rest    []byte
	left          uint32
}

func (s *storedRows) advance(kinds []columnar.Kind) {
	if s.left == 0 {
		s.order, s.values = nil, nil
		return
	}
	n, width := binary.Uvarint(s.keys)
	s.order, s.keys = s.keys[width:][:n], s.keys[width:][n:]
	s.values, s.rest = firstRow(s.rest, kinds)
	s.left--
}

// precedes reports whether there is a current row, and it ranks no lower than the given one.
func (s *storedRows) precedes(order, values []byte) bool {
	c := bytes.Compare(s.order, order)
	return s.order != nil && (c < 0 || c == 0 && bytes.Compare(s.values, values) <= 0)
}
