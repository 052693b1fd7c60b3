package join

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// planExistence plans `keep: matched` or `keep: unmatched` for two tables. The result is a subset of the left table, so
// `on` need not be the key of either side.
func planExistence(in operators.PlanInput, on [2]verb.Key, streams [2]bool) (*operators.Plan, error) {
	left, keep := in.Tables[0], in.Config.Get("keep").Text
	if left.Key == nil {
		return nil, errNoKey(in.Config.Pos, keepLeft)
	}
	shape, where, err := planShape(in, on, [2]bool{})
	if err != nil {
		return nil, err
	}
	stored, values := slices.Clone(on[0].Indexes), where.columns(1)
	for _, name := range left.Key {
		stored = append(stored, in.Inputs[0].Index(name))
	}
	key := left.Key
	if streams[0] {
		key = slices.Concat(key, on[0].Names)
	}
	var read verb.Key
	for _, c := range values {
		read.Columns = append(read.Columns, in.Inputs[1].Columns[c])
	}
	sides := wholeRows(in, on)
	sides[0].Many, sides[0].TableKey = true, left.Key
	sides[1].Rows = read.Layout()
	return where.describe(&operators.Plan{
		Output: shape.schema, Through: shape.through(in.Inputs),
		Table: &operators.Table{Key: key}, Class: operators.Convergent, Key: [][]string{on[0].Names, on[1].Names},
		StateVersion: regularVersion,
		StateLayout:  where.addTo(statelayout.Layout{Kind: statelayout.TablesJoin, Keep: keep, Inputs: sides}),
		Keeps:        keptRows(0, streams[0]) + "; of the right one, the distinct values that on and where read",
		KeepsTraces:  true,
		New: func() (operators.Operator, error) {
			j := &existenceJoin{matched: keep == keepMatched, condition: where, stored: stored, on: on[1].Indexes,
				element: slices.Concat(on[1].Indexes, values), onKinds: verb.Kinds(on[0].Columns), out: table.NewChanges(shape.schema)}
			j.lister = &lister{in: in, keys: on, dropsNulls: [2]bool{keep == keepMatched, true}, read: &read}
			j.narrowing = planNarrowing(in, on, where, [2][]string{left.Key})
			if streams[0] {
				j.ids = newRowIDs(0, in.Inputs[0], &j.changes, &j.traces)
			}
			return j, nil
		},
	}), nil
}

// existenceJoin keeps the rows of the left table that have a match in the right one, or those that have none.
//
// Right rows that agree in `on` and in the columns that `where` reads are stored as one element. Each left row counts
// the elements that it matches, so a change of the right table affects a left row only if an element appears or
// vanishes. State has two tables:
//
//	left    `on` values, key -> the number of matching elements, and the row
//	right   `on` values, values for the condition -> the number of rows
type existenceJoin struct {
	verb.NoHooks
	operator.Strays
	*lister
	narrowing
	matched         bool  // `keep: matched`, as opposed to `keep: unmatched`
	columns, stored []int // left columns: the columns of a stored row, and of its state key
	on, element     []int // right columns: the `on` columns, and the columns of an element
	onKinds         []columnar.Kind
	condition       *condition
	where           *encodedPairs // nil without a condition

	left, right *statestore.Tables
	changes     table.NetChanges // of the left table
	ids         *rowIDs          // nil unless the left input is a stream
	traces      table.Traces     // the epoch's trace contexts, with the input as label
	out         table.Changes
	into        []*columnar.Buffer // the buffers of out, by stored column

	burst    burst
	deferred deferredChanges // deferred changes of the counts in right
	elements statekey.Builder

	counted statekey.Builder // left rows whose count changes if the condition holds
	deltas  []int64          // parallel to counted: +1 or -1

	keys, rows table.Encoded
	reader     table.PrefixReader
	changed    []statestore.Changed
	sel        []int32
	slots      []statestore.Slot
	key        []byte
}

func (j *existenceJoin) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("join: opened without state")
	}
	j.chooseColumns(ctx)
	if j.left, err = ctx.State.Paged(0, statestore.Layout{Words: 2, Blobs: 1}); err != nil {
		return err
	}
	if j.right, err = ctx.State.Paged(1, statestore.Layout{Words: 1}); err != nil {
		return err
	}
	j.counted.Reset()
	j.burst.view = ctx.State
	return errors.Join(j.deferred.open(ctx.State, 1), j.ids.open(ctx.State, j.left), j.traces.Open(ctx.State))
}

func (j *existenceJoin) Process(input int, b *columnar.Batch, _ operators.Output) error {
	if input == 0 && j.ids != nil {
		return j.ids.insert(b)
	}
	if input == 0 {
		keys := j.keys.KeysOf(b, j.stored)
		j.rows.Of(b, j.columns)
		j.changes.Add(b, &keys, &j.rows.Keys)
		return j.traces.Add(0, b, &keys, nil)
	}
	j.sel = slices.DeleteFunc(slices.AppendSeq(j.sel[:0], b.Selected()), func(i int32) bool { return hasNull(b, j.on, i) })
	if len(j.sel) == 0 {
		return nil
	}
	keys, right := j.keys.KeysOf(b, j.element), j.right.At(0)
	j.slots = slices.Grow(j.slots[:0], len(j.sel))[:len(j.sel)]
	if err := right.Upsert((*statestore.Keys)(&keys), j.sel, j.slots); err != nil {
		return err
	}
	for n, i := range j.sel { // a count can be negative within an epoch
		if b.Back != nil && b.Back[i] {
			right.Words()[j.slots[n]]--
		} else {
			right.Words()[j.slots[n]]++
		}
	}
	return j.traces.Add(1, b, b.Keys, j.sel)
}

// FlushEpoch implements operators.EpochFlusher.
func (j *existenceJoin) FlushEpoch(out operators.Output) error {
	defer j.traces.Drop(0)
	defer j.traces.Drop(1)
	defer j.changes.Reset()
	for _, step := range [...]func(operators.Output) error{j.resume, j.applyRight, j.applyLeft, j.applyPairs, j.emitChanged} {
		if err := step(out); err != nil {
			return err
		}
	}
	return cmp.Or(j.out.Flush(out), unfinished(j.deferred.remaining))
}

// applyRight finds the elements that have appeared or vanished, and updates the counts of the unchanged left rows that
// they match. Once the burst is full, such an element gets its old count back, and the difference is deferred.
func (j *existenceJoin) applyRight(out operators.Output) error {
	right := j.right.At(0)
	var was *statestore.Table
	was, j.changed = right.Changed(j.changed[:0])
	j.burst.bytes, j.deferred.applied = 0, 0
	for _, c := range j.changed {
		var before uint64
		if c.WasLive {
			before = was.Words()[c.Was]
		}
		j.NoteCount(right.Words()[c.Is])
		had, has := before != 0, right.Words()[c.Is] != 0
		if had == has {
			j.deferred.applied++
			continue
		}
		j.key = right.Key(j.key[:0], c.Is)
		partition, n := right.Partition(c.Is), columnar.KeyLen(j.key, j.onKinds)
		if j.burst.full() {
			change := deferredChange{partition: partition, key: j.key, trace: j.traces.Get(1, partition, j.key[:n]), delta: right.Words()[c.Is] - before}
			if err := j.deferred.put(change); err != nil {
				return err
			}
			right.Words()[c.Is] = before
			continue
		}
		j.deferred.applied++
		met := false
		err := j.reader.Each(j.left.At(0), partition, j.key[:n], 0, func(key []byte, page *statestore.Table, s statestore.Slot) error {
			if changed(&j.changes, key) {
				return nil
			}
			if met {
				j.burst.add(2 * len(page.Blob(s, 0))) // the row is also fetched, to change its count
			}
			met = true
			return j.addPair(partition, key, [2][]byte{page.Blob(s, 0), j.key[n:]}, had, out)
		})
		if err != nil {
			return err
		}
	}
	for _, c := range j.changed {
		if right.Words()[c.Is] == 0 {
			if err := right.Remove(c.Is); err != nil {
				return err
			}
		}
	}
	return nil
}

// applyLeft stores the left rows that have changed, and counts their matches from 0.
func (j *existenceJoin) applyLeft(out operators.Output) error {
	left, keys := j.left.At(0), &j.changes.Keys
	if j.sel = j.changes.AppendChanged(j.sel[:0]); len(j.sel) == 0 {
		return nil
	}
	j.slots = slices.Grow(j.slots[:0], len(j.sel))[:len(j.sel)]
	if err := left.Upsert((*statestore.Keys)(keys), j.sel, j.slots); err != nil {
		return err
	}
	for i, k := range j.sel {
		retracted, row := j.changes.Rows(k)
		j.NoteRetraction(retracted, left.Blob(j.slots[i], 0))
		if err := store(left, j.slots[i], 0, row); err != nil {
			return err
		}
		if row == nil {
			continue
		}
		key, n := keys.Key(k), columnar.KeyLen(keys.Key(k), j.onKinds)
		err := j.reader.Each(j.right.At(0), keys.Partition[k], key[:n], 0, func(element []byte, _ *statestore.Table, _ statestore.Slot) error {
			return j.addPair(keys.Partition[k], key, [2][]byte{row, element[n:]}, false, out)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// addPair queues a pair of a left row and an element that has appeared or, with retract, vanished. It calls applyPairs
// when it has a full batch.
func (j *existenceJoin) addPair(partition int32, key []byte, pair [2][]byte, retract bool, out operators.Output) error {
	j.counted.Add(partition, key, nil)
	j.deltas = append(j.deltas, 1)
	if retract {
		j.deltas[len(j.deltas)-1] = -1
	}
	if j.where != nil {
		if err := j.where.add(pair, retract); err != nil {
			return err
		}
	}
	if len(j.deltas) < verb.ResultBatch && (j.where == nil || !j.where.full()) {
		return nil
	}
	return j.applyPairs(out)
}

// applyPairs evaluates `where` for the queued pairs, and updates the count of the left row of each pair that matches.
func (j *existenceJoin) applyPairs(out operators.Output) (err error) {
	keys, pairs, slots := j.counted.Args()
	if j.where != nil {
		if pairs, err = j.where.evaluate(out); err != nil {
			return err
		}
	}
	left := j.left.At(0)
	if err := left.Upsert(keys, pairs, slots[:len(pairs)]); err != nil {
		return err
	}
	for n, i := range pairs {
		left.Words()[slots[n]] += uint64(j.deltas[i])
	}
	j.counted.Reset()
	j.deltas = j.deltas[:0]
	return nil
}

// kept returns the row in a slot of the left table if it is in the result, else nil.
func (j *existenceJoin) kept(left *statestore.Table, s statestore.Slot, live bool) []byte {
	if !live || (left.Words()[s] > 0) != j.matched {
		return nil
	}
	return left.Blob(s, 0)
}

// emitChanged emits what the epoch has changed in the result.
func (j *existenceJoin) emitChanged(out operators.Output) error {
	left := j.left.At(0)
	var was *statestore.Table
	was, j.changed = left.Changed(j.changed[:0])
	for _, c := range j.changed {
		before, after := j.kept(was, c.Was, c.WasLive), j.kept(left, c.Is, c.IsLive)
		if bytes.Equal(before, after) {
			continue
		}
		j.key = left.Key(j.key[:0], c.Is)
		if j.out.Trace = j.traces.Get(0, left.Partition(c.Is), j.key); j.out.Trace == nil {
			j.out.Trace = j.traces.Get(1, left.Partition(c.Is), j.key[:columnar.KeyLen(j.key, j.onKinds)])
		}
		if err := j.emit(before, after, out); err != nil {
			return err
		}
	}
	return nil
}

// emit retracts the row before and inserts the row after. Either can be nil.
func (j *existenceJoin) emit(before, after []byte, out operators.Output) error {
	if err := j.out.Reserve(2, out); err != nil {
		return err
	}
	for i, row := range [...][]byte{before, after} {
		if row == nil {
			continue
		}
		j.out.Begin(i == 0)
		j.out.Bytes += len(row)
		if err := columnar.DecodeKey(row, j.into); err != nil {
			return err
		}
	}
	return nil
}

// ForgetGroups implements operator.Forgetter.
func (j *existenceJoin) ForgetGroups(pass *operator.ForgetPass) error {
	return table.ForgetGroups(pass, j.left, j.right)
}
