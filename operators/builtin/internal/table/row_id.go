package table

import (
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// RowID is the name of the table operator's YAML key that gives rows IDs. Other operators that add an ID use it as the
// column's name.
const RowID = "row_id"

// rowHashBits keeps an ID below 2^53, so that readers of JSON that have only floats get it exactly.
const rowHashBits = 52

var idType = columnar.Type{Kind: columnar.Int64}

// RowHash returns the first ID to try for an encoded row.
func RowHash(row []byte) uint64 { return columnar.HashKey(row) >> (64 - rowHashBits) }

// AppendID appends an ID as columnar.KeyEncoder would.
func AppendID(dst []byte, id uint64) []byte {
	const notNull = 1
	return binary.BigEndian.AppendUint64(append(dst, notNull), columnar.OrderedInt64(int64(id)))
}

// nextID returns the least ID above id whose key belongs to the given state partition. So only one task can assign each
// ID, and a read by key finds that task.
func nextID(id uint64, partition, partitions int32) uint64 {
	var key [9]byte
	for {
		id++
		if columnar.PartitionOf(columnar.HashKey(AppendID(key[:0], id)), partitions) == partition {
			return id
		}
	}
}

// planNumbered plans a table with row_id. A stage before it puts each row's hash into the column of the ID.
func planNumbered(c *verb.Reader, in operators.PlanInput) (*operators.Plan, error) {
	name := c.Get(RowID)
	for _, field := range []string{"key", "order", "delete", ExpireField.Name} {
		if v := c.Get(field); v.Set && (field != ExpireField.Name || v.Duration > 0) {
			c.Errorf(v.Pos, "bad-value", "row_id keeps every row, so %s does not apply", field).Hint = "remove one of them"
		}
	}
	switch {
	case name.Text == "":
		c.Errorf(name.Pos, "empty", "row_id needs the name of a new column")
	case c.Schema.Find(name.Text) != nil:
		c.Errorf(name.Pos, "duplicate", "column %q already exists", name.Text).Hint = "choose another name: a row keeps its columns"
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	hashing, err := planHashing(c.Schema, name.Text)
	if err != nil {
		return nil, err
	}
	key, output := []string{name.Text}, hashing.Output
	ofTable := in.Tables[0] != nil
	return &operators.Plan{
		Before: hashing,
		Output: output, Through: verb.AllThrough(c.Schema), Table: &operators.Table{Key: key},
		Class: operators.Convergent, Key: [][]string{key},
		StateVersion: tableStateVersion, StateLayout: numberedLayout(output, ofTable),
		Keeps: "every row", KeepsTraces: true,
		New: func() (operators.Operator, error) { return newRowIDTable(output, ofTable), nil },
		Final: func(p *operators.Plan, _ []string) {
			p.New = func() (operators.Operator, error) { return &rowIDAssigner{}, nil }
		},
	}, nil
}

// planHashing plans the stage that adds a column with each row's hash.
func planHashing(input *columnar.Schema, name string) (*operators.Plan, error) {
	output, err := columnar.NewSchema(append(slices.Clone(input.Columns), columnar.Column{Name: name, Type: idType})...)
	if err != nil {
		return nil, err
	}
	columns := verb.AllColumns(input)
	return &operators.Plan{
		Output: output, Through: verb.AllThrough(input), InPlace: true, KeepsEventTime: true, KeepsTraces: true,
		New: func() (operators.Operator, error) { return &rowHasher{output: output, columns: columns}, nil },
	}, nil
}

func numberedLayout(output *columnar.Schema, ofTable bool) statelayout.Layout {
	return statelayout.Layout{Kind: statelayout.NumberedRows, Inputs: []statelayout.Input{{Rows: statelayout.Rows(output), Table: ofTable}}}
}

// rowHasher adds a last column with each row's RowHash.
type rowHasher struct {
	verb.NoHooks
	output  *columnar.Schema
	columns []int
	rows    Encoded
	hashes  []int64
	cols    []arrow.Array
}

func (h *rowHasher) Process(_ int, b *columnar.Batch, out operators.Output) error {
	h.rows.Of(b, h.columns)
	h.hashes = slices.Grow(h.hashes[:0], b.Rows)[:b.Rows]
	for i := range b.Selected() {
		h.hashes[i] = int64(RowHash(h.rows.Key(i)))
	}
	h.cols = append(append(h.cols[:0], b.Cols...), columnar.Integers(idType, h.hashes))
	hashed := *b
	hashed.Schema, hashed.Cols = h.output, h.cols
	return out.Emit(&hashed)
}
