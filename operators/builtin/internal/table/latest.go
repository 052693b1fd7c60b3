package table

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// Latest runs the table operator: it keeps the latest row per key.
//
// Rows are compared by `order`, time, source and partition, offset, and finally their bytes (results
// of windows and interval joins have no position). This is a total order, so the winner does not
// depend on arrival. For rows with neither time nor position, the last to arrive wins.
//
// A deleted key keeps a tombstone as long as an older row can arrive, which is until the key expires. Only if times
// rise within each split, and there is no `order`, does the tombstone go when the watermark passes the delete.
type Latest struct {
	verb.NoHooks
	keyIndexes   []int
	valueColumns []int // columns that are not in the key
	eval         *verb.Evaluator
	order        int                // index in eval of the `order` expression; -1 for none
	remove       int                // index in eval of the `delete` expression; -1 for none
	layout       statelayout.Layout // set if this Latest is a table operator

	dropsTombstones bool // the watermark ends a tombstone

	view     *statestore.View
	state    *statestore.Tables // one table, the rows by key
	rows     *statestore.Table  // the only table in state
	deletes  tombstones
	sel      []int32
	deleted  []int32 // the rows of a batch whose tombstones expire
	slots    []statestore.Slot
	keys     statekey.Builder
	key      []byte
	values   Encoded // of the columns that are not in the key
	ranks    Encoded // of the order expression, if any
	omitted  unchangedValues
	out      Changes
	traces   Traces
	changed  []statestore.Changed
	snapshot snapshot // in progress, for a source that is read in full

	truncating keyWalk
	silent     bool                       // see Silence
	unread     map[int]*columnar.Constant // nulls, by column; see narrow

	everyVersion bool             // see EmitVersions
	deletesTo    operators.Output // with everyVersion, for the retractions that no input row causes
	versions     versionCount

	expires ExpiryPlan
	expiry  *Expiry // nil if no key expires

	keyBuffers, valueBuffers []*columnar.Buffer // the buffers of out
}

// The state of a key.
const (
	latestKind   = iota // holdsRow or isDeleted
	latestTime          // encoded by columnar.OrderedInt64
	latestOrigin        // see columnar.Origin.Rank
	latestOffset
	latestWords // the number of words

	// The first blob holds the non-key columns.
	latestValues = 0
	latestRank   = 1 // the value of order
	latestBlobs  = 2

	holdsRow  = 1
	isDeleted = 2
)

// State spaces of a table.
const latestSpace, deletesSpace = 0, 1

// newLatest returns a table with the given columns as its key.
func newLatest(schema *columnar.Schema, key []int, programs []*expr.Program, order, remove int) *Latest {
	l := &Latest{keyIndexes: key, eval: verb.NewEvaluator(programs), order: order, remove: remove, out: NewChanges(schema)}
	for _, p := range programs {
		l.omitted.read = append(l.omitted.read, p.Columns()...)
	}
	for _, c := range key {
		l.keyBuffers = append(l.keyBuffers, l.out.Cols[c])
	}
	for c := range schema.Columns {
		if !slices.Contains(key, c) {
			l.valueColumns = append(l.valueColumns, c)
			l.valueBuffers = append(l.valueBuffers, l.out.Cols[c])
		}
	}
	return l
}

// Open implements operators.Operator.
func (l *Latest) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("table: opened without state")
	}
	l.expiry, err = l.expires.Open(ctx, l)
	return errors.Join(err, l.OpenRows(ctx.State), l.traces.Open(ctx.State))
}

// OpenRows opens a table that is only looked up. It emits no changes, so it keeps no traces.
func (l *Latest) OpenRows(v *statestore.View) (err error) {
	l.view = v
	if l.state, err = v.Paged(latestSpace, statestore.Layout{Words: latestWords + latestBlobs, Blobs: latestBlobs}); err != nil {
		return err
	}
	return l.deletes.open(v)
}

// evaluate sets l.values and l.ranks. It returns the rows that did not fail, and the result of the
// delete expression if there is one.
func (l *Latest) evaluate(b *columnar.Batch, out operators.Output) (sel []int32, remove *array.Boolean, err error) {
	computed, sel, err := l.eval.Run(b, out)
	if err != nil || len(sel) == 0 {
		return nil, nil, err
	}
	l.values.Of(b.Select(sel), l.valueColumns)
	if l.order >= 0 {
		l.ranks.Of(&columnar.Batch{Cols: []arrow.Array{computed[l.order]}, Rows: b.Rows, Sel: sel}, []int{0})
	}
	if l.remove >= 0 {
		remove = computed[l.remove].(*array.Boolean)
	}
	return sel, remove, nil
}

// Process implements operators.Operator.
func (l *Latest) Process(_ int, b *columnar.Batch, out operators.Output) error {
	if l.expiry != nil {
		return l.expiry.Process(b, out)
	}
	return l.Apply(b, out)
}

// Used implements operator.ColumnUser.
func (l *Latest) Used(int) []string { return l.omitted.read }

// Keys implements Expiring.
func (l *Latest) Keys() *statestore.Table { return l.state.At(0) }

// Forget implements Expiring.
func (l *Latest) Forget(keys *statekey.Builder) error {
	if l.everyVersion {
		if err := l.emitExpired(keys); err != nil {
			return err
		}
	}
	return RemoveKeys(l.Keys(), keys)
}

// Apply offers each row to its key, or stages it if it is part of a snapshot.
func (l *Latest) Apply(b *columnar.Batch, out operators.Output) error {
	sel, remove, err := l.evaluate(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	l.rows = l.state.At(0)
	if b.Pos != nil && b.Pos.Reading != 0 {
		return explainSnapshot(l.stageSnapshot(b, sel))
	}
	l.slots = slices.Grow(l.slots[:0], len(sel))
	slots := l.slots[:len(sel)]
	if err := l.rows.Upsert((*statestore.Keys)(b.Keys), sel, slots); err != nil {
		return err
	}
	next, origins := latestRow{byArrival: b.EventTime == nil && b.Pos == nil}, b.Pos.Origins()
	l.deleted = l.deleted[:0]
	traced := !l.everyVersion && (b.Traces != nil || l.traces.Has(ThisEpoch))
	overtaken := b.Pos != nil && b.Pos.Overtaken && b.EventTime == nil && l.order < 0
	// Later rows tend to win. If the order of offers does not matter, offer them first, so that the rows which lose are
	// never copied into state.
	backward := !next.byArrival && !traced && !l.everyVersion && len(b.Unchanged) == 0 && len(l.valueColumns) > 0
	for j := range sel {
		if j%statestore.PrefetchRows == 0 {
			from, to := j, min(j+statestore.PrefetchRows, len(sel))
			if backward {
				from, to = len(sel)-to, len(sel)-from
			}
			l.rows.PrefetchBlobs(slots[from:to])
		}
		if backward {
			j = len(sel) - 1 - j
		}
		i := sel[j]
		next.words[latestKind] = holdsRow
		next.values = l.values.Key(i)
		next.rank = nil
		if b.Back != nil && b.Back[i] || remove != nil && remove.IsValid(int(i)) && remove.Value(int(i)) {
			next.words[latestKind], next.values = isDeleted, nil
		}
		if b.EventTime != nil {
			next.words[latestTime] = columnar.OrderedInt64(b.EventTime[i])
		}
		if b.Pos != nil {
			next.words[latestOrigin], next.words[latestOffset] = origins.At(i).Rank(), uint64(b.Pos.Offset[i])
		}
		if l.order >= 0 {
			next.rank = l.ranks.Key(i)
		}
		if len(b.Unchanged) > 0 && !l.completeRow(b, i, slots[j], &next, out) {
			continue
		}
		if overtaken && l.losesToLaterSplit(slots[j], &next) {
			return overtakenError(b.Pos.Source)
		}
		if traced && l.wins(slots[j], &next) {
			if err := l.traces.replace(b, i); err != nil {
				return err
			}
		}
		if l.everyVersion {
			if err := l.emitVersion(b, i, slots[j], &next, out); err != nil {
				return err
			}
		} else if b.EventTime != nil {
			l.versions.add(l.rows.Words()[slots[j]:], &next)
		}
		if err := l.offer(slots[j], &next); err != nil {
			return err
		}
		if next.words[latestKind] == isDeleted && l.dropsTombstones && b.EventTime != nil {
			l.deleted = append(l.deleted, i)
		}
	}
	slices.Sort(l.deleted)
	if err := l.deletes.add(b, l.deleted); err != nil || !l.everyVersion {
		return err
	}
	return l.out.Flush(out)
}

// latestRow is a row, or a delete, that may become the latest of its key.
type latestRow struct {
	words        [latestWords]uint64
	values, rank []byte
	byArrival    bool // the row has neither time nor position, so it wins a tie
}

// wins reports whether a row replaces the one in slot s.
func (l *Latest) wins(s statestore.Slot, next *latestRow) bool {
	have := l.rows.Words()[s:][:latestWords]
	if have[latestKind] == 0 {
		return true
	}
	order := cmp.Or(bytes.Compare(next.rank, l.rows.Blob(s, latestRank)), slices.Compare(next.words[latestTime:], have[latestTime:]))
	if order == 0 && !next.byArrival {
		order = bytes.Compare(next.values, l.rows.Blob(s, latestValues))
	}
	return order >= 0
}

// offer stores next in slot s, unless the slot holds a row that wins against it.
func (l *Latest) offer(s statestore.Slot, next *latestRow) error {
	if !l.wins(s, next) {
		return nil
	}
	copy(l.rows.Words()[s:], next.words[:])
	if err := l.rows.SetBlob(s, latestValues, next.values); err != nil {
		return err
	}
	return l.rows.SetBlob(s, latestRank, next.rank)
}

// FlushEpoch retracts the old row and emits the new row of each key that changed in the epoch.
func (l *Latest) FlushEpoch(out operators.Output) error {
	defer l.traces.Drop(ThisEpoch)
	if err := l.expiry.Flush(out); err != nil || l.silent || l.everyVersion {
		return err
	}
	l.rows = l.state.At(0)
	was, changed := l.rows.Changed(l.changed[:0])
	l.changed = changed
	l.versions.endEpoch(was, l.rows, changed)
	for i, c := range changed {
		if i%statestore.PrefetchRows == 0 {
			l.prefetch(was, changed[i:])
		}
		had := c.WasLive && was.Words()[c.Was+latestKind] == holdsRow
		has := c.IsLive && l.rows.Words()[c.Is+latestKind] == holdsRow
		if had && has && bytes.Equal(was.Blob(c.Was, latestValues), l.rows.Blob(c.Is, latestValues)) {
			continue
		}
		if err := l.out.Reserve(2, out); err != nil {
			return err
		}
		l.key = l.rows.Key(l.key[:0], c.Is)
		l.out.Trace = l.traces.Of(ThisEpoch, l.rows, c.Is)
		if had {
			if err := l.emit(was, c.Was, true); err != nil {
				return err
			}
		}
		if has {
			if err := l.emit(l.rows, c.Is, false); err != nil {
				return err
			}
		}
	}
	return l.out.Flush(out)
}

// prefetch loads the keys and both rows of the first changes into the CPU's cache.
func (l *Latest) prefetch(was *statestore.Table, changed []statestore.Changed) {
	var before, after [statestore.PrefetchRows]statestore.Slot
	n := min(len(changed), len(before))
	for i, c := range changed[:n] {
		before[i], after[i] = c.Was, c.Is
	}
	was.PrefetchBlobs(before[:n])
	l.rows.Prefetch(after[:n])
	l.rows.PrefetchBlobs(after[:n])
}

// emit appends the row in slot s of t to the output; l.key is its key.
func (l *Latest) emit(t *statestore.Table, s statestore.Slot, retract bool) error {
	return l.emitValues(t.Blob(s, latestValues), retract)
}

// emitValues is emit for a row's columns that are not in the key.
func (l *Latest) emitValues(values []byte, retract bool) error {
	l.out.Begin(retract)
	l.out.Bytes += len(l.key) + len(values)
	if err := columnar.DecodeKey(l.key, l.keyBuffers); err != nil {
		return err
	}
	return columnar.DecodeKey(values, l.valueBuffers)
}

// Watermark drops the keys that have expired and the tombstones that no future row can precede, except
// at the end of input, which may grow before the next run.
func (l *Latest) Watermark(t int64, out operators.Output) error {
	if l.expiry != nil {
		if err := l.expiry.Watermark(t, out); err != nil {
			return err
		}
	}
	if t == columnar.MaxTime || !l.dropsTombstones {
		return nil
	}
	return l.deletes.expire(l.state, t)
}

// NextDue implements operators.Forecaster.
func (l *Latest) NextDue() int64 { return l.expiry.NextDue() }

// SearchDue implements operator.DueSearcher.
func (l *Latest) SearchDue(s *forecast.Search) error { return l.expiry.SearchDue(s) }

// Silence stops the table from emitting changes, so that only ScanTable emits its rows. The engine calls it if only the
// final table is needed.
func (l *Latest) Silence() { l.silent = true }

// ScanTable implements operators.TableScanner.
func (l *Latest) ScanTable(out operators.Output) error { return l.scan(AllKeys, out) }

// scan emits the rows whose keys are in a span.
func (l *Latest) scan(span statestore.Span, out operators.Output) error {
	return EachPage(l.state.At(0), span, func(page *statestore.Table, slots []statestore.Slot) error {
		return l.emitRows(page, slots, out)
	})
}

// emitRows emits the rows in slots of a page.
func (l *Latest) emitRows(page *statestore.Table, slots []statestore.Slot, out operators.Output) error {
	if len(l.unread) > 0 {
		out = paddedOutput{out, l.unread}
	}
	l.out.Trace = nil
	for _, s := range slots {
		if page.Words()[s+latestKind] != holdsRow {
			continue
		}
		if err := l.out.Reserve(1, out); err != nil {
			return err
		}
		l.key = page.Key(l.key[:0], s)
		if err := l.emit(page, s, false); err != nil {
			return err
		}
	}
	return l.out.Flush(out)
}
