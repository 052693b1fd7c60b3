package join

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// tablesJoin runs a join of two tables, each in its own state space. This file holds the many-to-one case, in which
// `on` is the key of one table, the single side. The other table is the many side. In state the single side is keyed by
// the `on` values, and the many side by the `on` values plus its own key, so all matches of a row share a prefix. Rows
// are stored in encoded form, with the columns that are wanted.
//
// At the end of an epoch, each many-side row that changed, or whose match did, retracts its
// old result and emits the new one. See applyBoth for two many sides, and burst for changes that
// have too many results for one epoch.
type tablesJoin struct {
	verb.NoHooks
	operator.Strays
	*lister
	tablesShape
	tables  [2]*statestore.Tables // by input
	changes [2]table.NetChanges
	ids     [2]*rowIDs // nil for a table
	columns [2][]int   // by input: the columns of a stored row
	stored  [2][]int   // by input: the columns of its state key, if it is a many side
	onKinds []columnar.Kind
	matches matchIndex
	keys    table.Encoded
	rows    table.Encoded
	traces  table.Traces // the epoch's trace contexts, with the input as label

	burst    burst
	resumed  [2]bool            // by input: it has deferred changes, so a retraction need not equal the stored row
	deferred [2]deferredChanges // by input

	unchecked *rowChanges    // the changes that wait for `where`; nil without a condition
	counts    [2]*pairCounts // by input; nil unless counted is set for the input
	scanning  bool           // in a scan, pairs are not new: they are not counted, and failures are not reported

	out        table.Changes
	into       [2][]*columnar.Buffer // the buffers of out, by input and stored column
	own        [2][]*columnar.Buffer // by input: the buffers of out that only this input fills
	paired     []*columnar.Buffer    // like into for the single side, but with scratch buffers for the `on` columns
	scratch    []*columnar.Buffer    // the scratch buffers in paired
	singles    []statestore.Slot     // by changed key of the single side: its slot
	hasMatch   bool                  // the change that is being applied has had a match
	done       []bool                // by changed key of the single side: its results have been emitted
	matchSlots []statestore.Slot
	under      statekey.Prefix
	cursor     statestore.Cursor
	reader     table.PrefixReader
	probe      []byte
	sel        []int32
	slots      []statestore.Slot
	onKeys     statekey.Builder
}

// A stored row consists of the length of its key's `on` prefix and the encoded row.
var joinedLayout = statestore.Layout{Words: 2, Blobs: 1}

func newTablesJoin(s tablesShape) *tablesJoin {
	j := &tablesJoin{tablesShape: s, out: table.NewChanges(s.pairs.schema)}
	for i, schema := range s.inputs {
		j.stored[i] = slices.Concat(s.on[i], s.key[i])
		if s.streams[i] {
			j.ids[i] = newRowIDs(i, schema, &j.changes[i], &j.traces)
		}
		if s.counted[i] {
			j.counts[i] = &pairCounts{fields: table.NewFields(schema.Columns)}
			j.counts[i].keys.Reset()
		}
	}
	for _, c := range s.on[s.many] {
		j.onKinds = append(j.onKinds, s.inputs[s.many].Columns[c].Type.Kind)
	}
	return j
}

func (j *tablesJoin) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("join: opened without state")
	}
	j.chooseColumns(ctx)
	for i := range j.tables {
		layout := joinedLayout
		if j.counted[i] {
			layout = countedLayout
		}
		if j.tables[i], err = ctx.State.Paged(uint8(i), layout); err != nil {
			return err
		}
		if err := j.deferred[i].open(ctx.State, i); err != nil {
			return err
		}
		if err := j.ids[i].open(ctx.State, j.tables[i], j.deferred[i].tables); err != nil {
			return err
		}
	}
	kinds := j.onKinds
	if !j.bothMany {
		j.tables[j.many].FilterPrefixes(func(key []byte) []byte { return key[:columnar.KeyLen(key, kinds)] })
	}
	j.burst.view = ctx.State
	j.matches.view = ctx.State
	j.matches.family = j.tables[j.many]
	return j.traces.Open(ctx.State)
}

func (j *tablesJoin) Process(input int, b *columnar.Batch, _ operators.Output) error {
	if input != j.many && !j.full && !j.counted[input] {
		// Null equals nothing, except in a full join by both keys: there the two unmatched rows would have the same
		// key.
		j.sel = slices.DeleteFunc(slices.AppendSeq(j.sel[:0], b.Selected()), func(i int32) bool { return hasNull(b, j.on[input], i) })
		if len(j.sel) == 0 {
			return nil
		}
		b = b.Select(j.sel)
	}
	if j.counted[1-input] {
		if err := j.traces.Add(tracesByOn, b, b.Keys, nil); err != nil {
			return err
		}
	}
	if j.streams[input] {
		return j.ids[input].insert(b)
	}
	keys := *b.Keys
	if input == j.many || j.bothMany {
		keys = j.keys.KeysOf(b, j.stored[input])
	}
	j.rows.Of(b, j.columns[input])
	j.changes[input].Add(b, &keys, &j.rows.Keys)
	return j.traces.Add(int64(input), b, &keys, nil)
}

// rowUpdate is an encoded row before and after the epoch; nil means that there is no row. It is usually a row of the
// single side.
type rowUpdate struct{ was, is []byte }

// FlushEpoch implements operators.EpochFlusher.
func (j *tablesJoin) FlushEpoch(out operators.Output) error {
	defer j.traces.Drop(tracesByOn)
	for input := range j.changes {
		defer j.traces.Drop(int64(input))
		defer j.changes[input].Reset()
		if err := j.resume(input); err != nil {
			return err
		}
	}
	j.matches.check()
	j.begin(false)
	j.burst.bytes = 0
	apply := j.applyManyToOne
	if j.bothMany {
		apply = j.applyBoth
	}
	if err := apply(out); err != nil {
		return err
	}
	err := j.flush(out)
	for input := 0; input < len(j.tables) && err == nil; input++ {
		err = j.emitUnmatched(input, out)
	}
	return cmp.Or(err, unfinished(j.deferred[0].remaining || j.deferred[1].remaining))
}

// applyManyToOne stores the changes of both sides and emits their results.
//
// The single side goes first, since the many side must know which single-side changes are deferred. But the single side
// keeps its old rows in state until the end. In a full join the many side goes first: such a join has no extra results
// to defer, and must know which single-side rows remain unmatched.
func (j *tablesJoin) applyManyToOne(out operators.Output) error {
	n, single := &j.changes[1-j.many], j.tables[1-j.many].At(0)
	j.done, j.singles = append(j.done[:0], make([]bool, n.Len())...), slices.Grow(j.singles[:0], n.Len())[:n.Len()]
	steps := [...]func() error{
		func() error {
			return j.applyUntilFull(1-j.many, func(k int32, slot statestore.Slot) error { return j.emitSingle(k, slot, out) })
		},
		func() error {
			return j.eachChunk(j.many, 0, func(keys []int32, slots []statestore.Slot) error { return j.applyMany(keys, slots, out) })
		},
	}
	if j.full {
		slices.Reverse(steps[:])
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	j.sel = n.AppendChanged(j.sel[:0])
	for _, k := range j.sel {
		row := j.newRow(1-j.many, k, single.Blob(j.singles[k], 0))
		if err := store(single, j.singles[k], len(n.Keys.Key(k)), row); err != nil {
			return err
		}
	}
	return nil
}

// newRow returns the new row of the changed key k of an input, or nil for a delete. It also checks the key's retraction
// against had, the stored row; see operator.Strays.
func (j *tablesJoin) newRow(input int, k int32, had []byte) []byte {
	retracted, row := j.changes[input].Rows(k)
	if !j.resumed[input] {
		j.NoteRetraction(retracted, had)
	}
	return row
}

// The number of keys that are looked up together. In memory their rows should fit the CPU's cache.
// On disk, the more keys there are, the more of them share a block.
const (
	chunkKeys     = 512
	diskChunkKeys = 16384
)

// eachChunk upserts the changed keys of an input in chunks, starting at the key with index from. It calls apply with
// each chunk's keys and their slots.
func (j *tablesJoin) eachChunk(input int, from int32, apply func(keys []int32, slots []statestore.Slot) error) error {
	n, size := &j.changes[input], chunkKeys
	if j.tables[0].At(0).Partial() || j.tables[1].At(0).Partial() {
		size = diskChunkKeys
	}
	for k := from; k < int32(n.Len()); {
		for j.sel = j.sel[:0]; k < int32(n.Len()) && len(j.sel) < size; k++ {
			if n.Changed(k) {
				j.sel = append(j.sel, k)
			}
		}
		j.slots = slices.Grow(j.slots[:0], len(j.sel))[:len(j.sel)]
		if err := j.tables[input].At(0).Upsert((*statestore.Keys)(&n.Keys), j.sel, j.slots); err != nil {
			return err
		}
		j.tables[input].At(0).PrefetchBlobs(j.slots)
		if err := apply(j.sel, j.slots); err != nil {
			return err
		}
	}
	return nil
}

// eachChanged is eachChunk with a call for each key.
func (j *tablesJoin) eachChanged(input int, from int32, apply func(k int32, slot statestore.Slot) error) error {
	return j.eachChunk(input, from, func(keys []int32, slots []statestore.Slot) error {
		for i, k := range keys {
			if err := apply(k, slots[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

// applyMany stores changes of the many side and emits their results.
func (j *tablesJoin) applyMany(keys []int32, slots []statestore.Slot, out operators.Output) error {
	many, single := j.tables[j.many].At(0), j.tables[1-j.many].At(0)
	n, others := &j.changes[j.many], &j.changes[1-j.many]
	j.onKeys.Reset()
	for _, k := range keys {
		key := n.Keys.Key(k)
		j.onKeys.Add(n.Keys.Partition[k], key[:columnar.KeyLen(key, j.onKinds)], nil)
	}
	ons, all, partners := j.onKeys.Args()
	if err := single.Fetch(ons, all, partners); err != nil {
		return err
	}
	single.PrefetchBlobs(partners)
	for i, k := range keys {
		s, on := slots[i], j.onKeys.Key(int32(i))
		var p rowUpdate
		if partners[i] != 0 {
			p.was = single.Blob(partners[i], 0)
		}
		p.is = p.was
		if other := others.Find(ons.Hash[i], on); other >= 0 && others.Changed(other) {
			_, p.is = others.Rows(other)
			j.done[other] = j.full // no other row matches this partner
		}
		if j.out.Trace = j.traces.Get(int64(j.many), ons.Partition[i], n.Keys.Key(k)); j.out.Trace == nil {
			j.out.Trace = j.traces.Get(int64(1-j.many), ons.Partition[i], on)
		}
		before := many.Blob(s, 0)
		after := j.newRow(j.many, k, before)
		if err := j.emit(before, after, p, out); err != nil {
			return err
		}
		j.matches.update(many, s, on, rowUpdate{before, after})
		if err := store(many, s, len(on), after); err != nil {
			return err
		}
	}
	return nil
}

// emitSingle emits the results of a change of the single side with the many-side rows that have not changed themselves.
func (j *tablesJoin) emitSingle(k int32, slot statestore.Slot, out operators.Output) error {
	j.singles[k] = slot
	if j.done[k] {
		return nil
	}
	n, many := &j.changes[1-j.many], j.tables[j.many].At(0)
	on, p := n.Keys.Key(k), rowUpdate{was: j.tables[1-j.many].At(0).Blob(slot, 0)}
	_, p.is = n.Rows(k)
	j.out.Trace, j.hasMatch = j.traces.Get(int64(1-j.many), n.Keys.Partition[k], on), false
	if err := j.emitMatches(many, n.Keys.Partition[k], on, p, out); err != nil || j.hasMatch {
		return err
	}
	return j.emit(nil, nil, p, out)
}

// emitMatches calls emitPage for the rows of the many side that have the given `on` values. Rows on disk are not loaded
// into the table, so there can be any number of them.
func (j *tablesJoin) emitMatches(many *statestore.Table, partition int32, on []byte, p rowUpdate, out operators.Output) (err error) {
	if !many.Partial() {
		if j.matchSlots, err = j.matches.find(j.matchSlots[:0], many, on); err != nil {
			return err
		}
		return j.emitPage(many, j.matchSlots, p, out)
	}
	c, span := &j.cursor, j.under.Of(partition, on, 0)
	span.Prefix = on
	for c.Open(many, span); c.Next(); {
		if err := j.emitPage(c.Page, c.Slots, p, out); err != nil {
			return err
		}
	}
	return c.Err()
}

// emitPage emits the results of the changed single-side row p with the unchanged many-side rows in some slots of page.
func (j *tablesJoin) emitPage(page *statestore.Table, slots []statestore.Slot, p rowUpdate, out operators.Output) error {
	changes := &j.changes[j.many]
	page.PrefetchBlobs(slots)
	for _, s := range slots {
		row := page.Blob(s, 0)
		j.addToBurst(p, row)
		if changes.Len() > 0 {
			if j.probe = page.Key(j.probe[:0], s); changed(changes, j.probe) {
				continue
			}
		}
		if err := j.emit(row, row, p, out); err != nil {
			return err
		}
	}
	return nil
}

// addToBurst adds to the burst the results of the changed row p with one of its matches. The row's first match does not
// count.
func (j *tablesJoin) addToBurst(p rowUpdate, match []byte) {
	if j.hasMatch {
		j.burst.add(len(p.was) + len(p.is) + 2*len(match))
	}
	j.hasMatch = true
}

// store sets the word and the row in an upserted slot, or removes it if the row is nil.
func store(t *statestore.Table, s statestore.Slot, word int, row []byte) error {
	if row == nil {
		return t.Remove(s)
	}
	t.Words()[s] = uint64(word)
	return t.SetBlob(s, 0, row)
}

// emitChecked is the part of emit that follows `where`: it retracts the result of before and p.was, and inserts the
// result of after and p.is. A single-side row that did not satisfy `where` must be nil in p.
func (j *tablesJoin) emitChecked(before, after []byte, p rowUpdate, out operators.Output) error {
	if err := j.out.Reserve(2, out); err != nil {
		return err
	}
	had, has := j.yields(before, p.was), j.yields(after, p.is)
	if had && has && bytes.Equal(before, after) && bytes.Equal(p.was, p.is) && (p.was == nil) == (p.is == nil) {
		return nil
	}
	if had && !has {
		j.countPair([2][]byte{before, p.was}, -1)
	} else if has && !had {
		j.countPair([2][]byte{after, p.is}, 1)
	}
	if had {
		if err := j.appendResult(before, p.was, true); err != nil {
			return err
		}
	}
	if has {
		return j.appendResult(after, p.is, false)
	}
	return nil
}

// yields reports whether two rows give a row of the result. A missing row is nil.
func (j *tablesJoin) yields(many, single []byte) bool {
	if many == nil {
		return single != nil && j.full
	}
	return single != nil || j.outer
}

// appendResult adds a row to the result. One of many and single can be nil.
func (j *tablesJoin) appendResult(many, single []byte, retract bool) error {
	j.out.Begin(retract)
	j.out.Bytes += len(many) + len(single)
	switch {
	case single == nil:
		return j.appendUnmatched(j.many, many)
	case many == nil:
		return j.appendUnmatched(1-j.many, single)
	}
	j.appendSide(bothSides)
	for _, col := range j.scratch { // they duplicate columns of the many side
		col.Reset(col.Type)
	}
	if err := columnar.DecodeKey(many, j.into[j.many]); err != nil {
		return err
	}
	return columnar.DecodeKey(single, j.paired)
}

// appendUnmatched appends a row of one input, with nulls in the columns of the other.
func (j *tablesJoin) appendUnmatched(input int, row []byte) error {
	for _, c := range j.own[1-input] {
		c.AppendNull()
	}
	j.appendSide(sideNames[input])
	return columnar.DecodeKey(row, j.into[input])
}

func (j *tablesJoin) appendSide(name string) {
	if j.hasSideColumn() {
		j.out.Cols[len(j.out.Cols)-1].AppendString(name)
	}
}

// ForgetGroups implements operator.Forgetter.
func (j *tablesJoin) ForgetGroups(pass *operator.ForgetPass) error {
	j.matches.drop()
	return table.ForgetGroups(pass, j.tables[j.many], j.tables[1-j.many])
}
