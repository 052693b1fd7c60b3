package join

import (
	"bytes"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// An outer join whose result has the keys of both tables is the inner join of applyBoth, plus the rows that are in no
// pair. Each row of an outer side stores the number of its pairs, so that a row which loses a pair needs no search for
// another. Unmatched rows are emitted after all pairs, from the undo log. So a row whose match arrives in the same
// epoch is never emitted as unmatched.

// countedLayout is joinedLayout with the number of a row's pairs in the word pairsWord.
var countedLayout = statestore.Layout{Words: 3, Blobs: 1}

const pairsWord = 1

// tracesByOn is the label of the trace contexts that are kept by `on` values. They serve a row that has not changed
// itself, but whose match has.
const tracesByOn = 2

// pairCounts collects an epoch's changes to the pair counts of one side's rows.
type pairCounts struct {
	keys    statekey.Builder
	deltas  []int64 // parallel to keys
	fields  table.Fields
	key     []byte
	changed []statestore.Changed
}

// countPair records that a pair has appeared (delta 1) or vanished (delta -1), for each side that counts its pairs.
func (j *tablesJoin) countPair(rows [2][]byte, delta int64) {
	for input, c := range j.counts {
		if c == nil || j.scanning {
			continue
		}
		c.fields.Split(rows[input], j.columns[input])
		c.key = c.fields.Append(c.key[:0], j.stored[input])
		if last := len(c.deltas) - 1; last >= 0 && bytes.Equal(c.keys.Key(int32(last)), c.key) {
			c.deltas[last] += delta
			continue
		}
		on := c.key[:columnar.KeyLen(c.key, j.onKinds)]
		c.keys.Add(columnar.PartitionOf(columnar.HashKey(on), j.burst.view.StatePartitions()), c.key, nil)
		c.deltas = append(c.deltas, delta)
	}
}

// apply adds the deltas to the counts of the rows that still exist, and empties c.
func (c *pairCounts) apply(rows *statestore.Table) error {
	keys, all, slots := c.keys.Args()
	if err := rows.Fetch(keys, all, slots); err != nil {
		return err
	}
	for i, s := range slots {
		if s == 0 {
			continue
		}
		if err := rows.Modify(s); err != nil {
			return err
		}
		rows.Words()[s+pairsWord] += uint64(c.deltas[i])
	}
	c.keys.Reset()
	c.deltas = c.deltas[:0]
	return nil
}

// emitUnmatched emits what the epoch has changed among the unmatched rows of an input. Call it after the pairs.
func (j *tablesJoin) emitUnmatched(input int, out operators.Output) error {
	c, rows := j.counts[input], j.tables[input].At(0)
	if c == nil {
		return nil
	}
	if err := c.apply(rows); err != nil {
		return err
	}
	var was *statestore.Table
	was, c.changed = rows.Changed(c.changed[:0])
	for _, change := range c.changed {
		before, after := unmatchedRow(was, change.Was, change.WasLive), unmatchedRow(rows, change.Is, change.IsLive)
		if bytes.Equal(before, after) {
			continue
		}
		c.key = rows.Key(c.key[:0], change.Is)
		partition := rows.Partition(change.Is)
		if j.out.Trace = j.traces.Get(int64(input), partition, c.key); j.out.Trace == nil {
			j.out.Trace = j.traces.Get(tracesByOn, partition, c.key[:columnar.KeyLen(c.key, j.onKinds)])
		}
		if err := j.replaceUnmatched(input, before, after, out); err != nil {
			return err
		}
	}
	return j.out.Flush(out)
}

// scanUnmatched emits the unmatched rows in a span of an input, if the join keeps them.
func (j *tablesJoin) scanUnmatched(input int, span statestore.Span, out operators.Output) error {
	if !j.counted[input] {
		return nil
	}
	return table.EachPage(j.tables[input].At(0), span, func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			if err := j.replaceUnmatched(input, nil, unmatchedRow(page, s, true), out); err != nil {
				return err
			}
		}
		return j.out.Flush(out)
	})
}

// replaceUnmatched retracts the unmatched row before and inserts the unmatched row after. Either can be nil.
func (j *tablesJoin) replaceUnmatched(input int, before, after []byte, out operators.Output) error {
	err := j.out.Reserve(2, out)
	for i, row := range [...][]byte{before, after} {
		if row != nil && err == nil {
			rows := bySide(input, row, nil)
			err = j.appendResult(rows[0], rows[1], i == 0)
		}
	}
	return err
}

// unmatchedRow returns the row in a slot if it is in no pair, else nil.
func unmatchedRow(t *statestore.Table, s statestore.Slot, live bool) []byte {
	if !live || t.Words()[s+pairsWord] != 0 {
		return nil
	}
	return t.Blob(s, 0)
}
