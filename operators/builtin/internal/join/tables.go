package join

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

// planTables plans a join of two tables. One must be matched by its key, so each row of the
// other has at most one match and the result has the other's key. If both are matched by
// their keys, a full outer join is possible.
func planTables(in operators.PlanInput) (*operators.Plan, error) {
	c := verb.Read(in)
	on := planOn(c, in.Inputs)
	for _, name := range []string{"within", "lateness"} {
		if v := c.Get(name); v.Set {
			c.Errorf(v.Pos, "join-within", "a join of two tables uses their current rows, regardless of time").Hint = "remove " + name
		}
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	sides := [2]string{keepLeft, keepRight}
	keep := c.Get("keep")
	single := [2]bool{isKey(on[0], in.Tables[0].Key), isKey(on[1], in.Tables[1].Key)}
	many := 0 // the "many" input of the many-to-one join
	if !single[1] || single[0] && keep.Text == keepRight {
		many = 1
	}
	full := keep.Text == keepFull && single[0] && single[1]
	switch {
	case !single[1-many]:
		specErr := spec.Errorf(c.Get("on").Pos, "join-key", "neither side is matched by its table's key; the left key is %s, the right key is %s",
			strings.Join(in.Tables[0].Key, ", "), strings.Join(in.Tables[1].Key, ", "))
		specErr.Hint = "match one side by its key, or first re-key it with table by the on columns"
		return nil, specErr
	case in.Tables[many].Key == nil:
		return nil, spec.Errorf(c.Pos, "table-key", "the %s table has lost a column of its key, so its rows cannot be told apart", sides[many])
	case keep.Text != keepInner && keep.Text != sides[many] && !full:
		specErr := spec.Errorf(keep.Pos, "join-keep", "a row of the %s table without a match in the %s table would have no key", sides[1-many], sides[many])
		specErr.Hint = "use keep: " + sides[many] + ", or match both tables by their keys"
		return nil, specErr
	}
	kept := [2]bool{}
	kept[many], kept[1-many] = keep.Text != keepInner, full
	shape, err := planPairs(in.Config, in.Inputs, on, kept)
	if err != nil {
		return nil, err
	}
	shapes := tablesShape{many: many, outer: kept[many], full: full, pairs: shape, inputs: in.Inputs, on: [2][]int{on[0].Indexes, on[1].Indexes}}
	known := &operators.Table{Key: []string{}}
	for _, name := range in.Tables[many].Key {
		at := in.Inputs[many].Index(name)
		shapes.key = append(shapes.key, at)
		out := slices.IndexFunc(shape.from, func(from [2]int) bool { return from[many] == at })
		known.Key = append(known.Key, shape.schema.Columns[out].Name)
	}
	return &operators.Plan{
		Output: shape.schema, Table: known, Class: operators.Convergent, Key: [][]string{on[0].Names, on[1].Names},
		StateVersion: 1,
		StateLayout: fmt.Sprintf("join tables on {%s} {%s}, %s by {%s}, of %s and %s, keep %s", on[0], on[1], sides[many],
			strings.Join(in.Tables[many].Key, ", "), in.Inputs[0], in.Inputs[1], keep.Text),
		KeepsTraces: true,
		New:         func() (operators.Operator, error) { return newTablesJoin(shapes), nil },
	}, nil
}

// tablesShape is a planned join of two tables.
type tablesShape struct {
	many   int  // the "many" input of the many-to-one join
	outer  bool // its unmatched rows are emitted too
	full   bool // so are those of the other input; both are matched by their keys
	pairs  *pairShape
	inputs []*columnar.Schema
	on     [2][]int // columns
	key    []int    // key columns of the many side
}

// tablesJoin runs a many-to-one join of two tables, each in its own state space. The single
// side is keyed by the `on` values, the many side by those plus its own key, so all matches
// of a row share a prefix. Rows are stored whole, in encoded form.
//
// At the end of an epoch, each many-side row that changed, or whose match did, retracts its
// old result and emits the new one.
type tablesJoin struct {
	verb.NoHooks
	tablesShape
	tables  [2]*statestore.Tables // by input
	changes [2]table.NetChanges
	columns [2][]int // all columns, by input
	keys    table.Encoded
	rows    table.Encoded
	traces  table.Traces // of this epoch, with the input as label

	out    table.Changes
	into   [2][]*columnar.Buffer // of out, by input and column
	own    [2][]*columnar.Buffer // of out, by input: those that only this input supplies
	paired []*columnar.Buffer    // into of the single side, with scratch buffers for `on`
	seen   table.SlotSet
	near   []statestore.Slot
}

// A stored row consists of the length of its key's `on` prefix and the encoded row.
var joinedLayout = statestore.Layout{Words: 2, Blobs: 1}

func newTablesJoin(s tablesShape) *tablesJoin {
	j := &tablesJoin{tablesShape: s, out: table.NewChanges(s.pairs.schema)}
	for i, schema := range s.inputs {
		j.columns[i] = verb.AllColumns(schema)
		j.into[i] = make([]*columnar.Buffer, len(schema.Columns))
		for c, from := range s.pairs.from {
			if from[i] >= 0 {
				j.into[i][from[i]] = j.out.Cols[c]
			}
			if from[1-i] < 0 {
				j.own[i] = append(j.own[i], j.out.Cols[c])
			}
		}
	}
	single := 1 - s.many
	j.paired = slices.Clone(j.into[single])
	for _, c := range s.on[single] {
		j.paired[c] = columnar.NewBuffer(s.inputs[single].Columns[c].Type, 0)
	}
	return j
}

func (j *tablesJoin) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("join: opened without state")
	}
	for i := range j.tables {
		if j.tables[i], err = ctx.State.Tables(uint8(i), joinedLayout); err != nil {
			return err
		}
	}
	return j.traces.Open(ctx.State)
}

func (j *tablesJoin) Process(input int, b *columnar.Batch, _ operators.Output) error {
	j.rows.Of(b, j.columns[input])
	keys := b.Keys
	if input == j.many {
		j.keys.Of(b, append(j.on[input][:len(j.on[input]):len(j.on[input])], j.key...))
		keys = &j.keys.Keys
	}
	for i := range b.Selected() {
		// Null equals nothing, except in a full join: the two rows alone would have the same key.
		if input != j.many && !j.full && hasNull(b, j.on[input], i) {
			continue
		}
		j.changes[input].Add(b.Keys.Partition[i], keys.Hash[i], keys.Key(i), len(b.Keys.Key(i)), j.rows.Key(i), b.Back != nil && b.Back[i])
	}
	placed := *keys
	placed.Partition = b.Keys.Partition
	return j.traces.Add(int64(input), b, &placed, nil)
}

// apply applies the epoch's net changes to an input's table.
func (j *tablesJoin) apply(input int) (*statestore.Table, error) {
	t, n := j.tables[input].At(0), &j.changes[input]
	var slot [1]statestore.Slot
	err := n.Each(func(old, now int32) error {
		if now < 0 {
			at, ok := t.Find(n.Keys.Partition[old], n.Key(old))
			if !ok {
				return nil
			}
			return t.Remove(at)
		}
		if err := t.Upsert(&n.Keys, []int32{now}, slot[:]); err != nil {
			return err
		}
		t.Words()[slot[0]] = uint64(n.Prefix[now])
		return t.SetBlob(slot[0], 0, n.Row(now))
	})
	return t, err
}

// partner is a single-side row before and after the epoch.
type partner struct{ was, is []byte }

// FlushEpoch implements operators.EpochFlusher.
func (j *tablesJoin) FlushEpoch(out operators.Output) error {
	manyLabel, singleLabel := int64(j.many), int64(1-j.many)
	defer j.traces.Drop(manyLabel)
	defer j.traces.Drop(singleLabel)
	single, err := j.apply(1 - j.many)
	if err != nil {
		return err
	}
	many, err := j.apply(j.many)
	if err != nil {
		return err
	}
	old, changed := single.Changed(nil)
	partners := make(map[string]partner, len(changed))
	for _, c := range changed {
		var p partner
		if c.WasLive {
			p.was = old.Blob(c.Was, 0)
		}
		if c.IsLive {
			p.is = single.Blob(c.Is, 0)
		}
		partners[string(single.Key(nil, c.Is))] = p
	}
	find := func(partition int32, on []byte) partner {
		if p, ok := partners[string(on)]; ok {
			return p
		}
		if at, ok := single.Find(partition, on); ok {
			row := single.Blob(at, 0)
			return partner{row, row}
		}
		return partner{}
	}
	j.seen = j.seen[:0]
	var key []byte
	was, rows := many.Changed(nil)
	for _, c := range rows {
		j.seen.Add(c.Is)
		key = many.Key(key[:0], c.Is)
		var before, after []byte
		on := 0
		if c.WasLive {
			before, on = was.Blob(c.Was, 0), int(was.Words()[c.Was])
		}
		if c.IsLive {
			after, on = many.Blob(c.Is, 0), int(many.Words()[c.Is])
		}
		p := find(many.Partition(c.Is), key[:on])
		if j.out.Trace = j.traces.Of(manyLabel, many, c.Is); j.out.Trace == nil {
			j.out.Trace = j.traces.Get(singleLabel, many.Partition(c.Is), key[:on])
		}
		if err := j.emit(before, after, p, out); err != nil {
			return err
		}
		if j.full {
			delete(partners, string(key[:on])) // no other row matches this partner
		}
	}
	for _, c := range changed {
		key = single.Key(key[:0], c.Is)
		p, pending := partners[string(key)]
		if !pending {
			continue
		}
		j.out.Trace = j.traces.Of(singleLabel, single, c.Is)
		j.near = many.Under(single.Partition(c.Is), key, j.near[:0])
		if len(j.near) == 0 {
			if err := j.emit(nil, nil, p, out); err != nil {
				return err
			}
		}
		for _, at := range j.near {
			if row := many.Blob(at, 0); !j.seen.Has(at) {
				if err := j.emit(row, row, p, out); err != nil {
					return err
				}
			}
		}
	}
	return j.out.Flush(out)
}

// emit retracts a many-side row's old result and emits its new one.
func (j *tablesJoin) emit(before, after []byte, p partner, out operators.Output) error {
	if err := j.out.Reserve(2, out); err != nil {
		return err
	}
	had, has := j.yields(before, p.was), j.yields(after, p.is)
	if had && has && bytes.Equal(before, after) && bytes.Equal(p.was, p.is) && (p.was == nil) == (p.is == nil) {
		return nil
	}
	if had {
		if err := j.pair(before, p.was, true); err != nil {
			return err
		}
	}
	if has {
		return j.pair(after, p.is, false)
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

// pair adds a row to the result. One of many and single can be nil.
func (j *tablesJoin) pair(many, single []byte, retract bool) error {
	j.out.Begin(retract)
	j.out.Bytes += len(many) + len(single)
	switch {
	case single == nil:
		return j.unmatched(j.many, many)
	case many == nil:
		return j.unmatched(1-j.many, single)
	}
	for _, c := range j.on[1-j.many] {
		col := j.paired[c] // duplicates the many side's column
		col.Reset(col.Type)
	}
	if err := columnar.DecodeKey(many, j.into[j.many]); err != nil {
		return err
	}
	return columnar.DecodeKey(single, j.paired)
}

// unmatched appends a row of one input, with nulls in the columns of the other.
func (j *tablesJoin) unmatched(input int, row []byte) error {
	for _, c := range j.own[1-input] {
		c.AppendNull()
	}
	return columnar.DecodeKey(row, j.into[input])
}

// ScanTable implements operators.TableScanner.
func (j *tablesJoin) ScanTable(out operators.Output) error {
	many, single := j.tables[j.many].At(0), j.tables[1-j.many].At(0)
	j.out.Trace = nil
	var key []byte
	for _, s := range many.Slots(nil) {
		var match partner
		key = many.Key(key[:0], s)
		if at, ok := single.Find(many.Partition(s), key[:many.Words()[s]]); ok {
			match.is = single.Blob(at, 0)
		}
		if err := j.emit(nil, many.Blob(s, 0), match, out); err != nil {
			return err
		}
	}
	if !j.full {
		return j.out.Flush(out)
	}
	for _, s := range single.Slots(nil) {
		key = single.Key(key[:0], s)
		if _, matched := many.FirstUnder(single.Partition(s), key); matched {
			continue
		}
		if err := j.emit(nil, nil, partner{is: single.Blob(s, 0)}, out); err != nil {
			return err
		}
	}
	return j.out.Flush(out)
}
