package iceberg

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/operators/columnar"
)

// keyOverhead is about the memory that a key takes in a changeSet, beside its bytes.
const keyOverhead = 80

// changeSet has the last change of each key at the offsets [from, to) of an outbox. The batches that its methods
// return are valid until the next call.
type changeSet struct {
	from, to int64
	key      []int
	last     map[string]connectors.RowID
	removed  func(key []byte) bool // if set, it selects further rows of files that go
	bytes    int
	sorted   []string // the keys, once overlaps has needed them

	encoder  keyEncoder
	selected []int32
}

func (c *changeSet) add(b *columnar.Batch, offset int64) {
	keys := c.encoder.encode(b, c.key)
	for row := range b.Selected() {
		had := len(c.last)
		c.last[string(keys.Key(row))] = connectors.RowID{Offset: offset, Row: row}
		if len(c.last) > had {
			c.bytes += len(keys.Key(row)) + keyOverhead
		}
	}
}

// latest selects the rows of an outbox's batch that the table must have in the end.
func (c *changeSet) latest(b *columnar.Batch, offset int64) *columnar.Batch {
	return c.filter(b, c.key, func(row int32, key []byte) bool {
		return !isDelete(b, row) && c.last[string(key)] == connectors.RowID{Offset: offset, Row: row}
	})
}

// unchanged selects the rows of a file that stay. columns are those of the key, or nil for all.
func (c *changeSet) unchanged(b *columnar.Batch, columns []int) *columnar.Batch {
	return c.filter(b, columns, func(_ int32, key []byte) bool {
		_, changed := c.last[string(key)]
		return !changed && (c.removed == nil || !c.removed(key))
	})
}

func (c *changeSet) filter(b *columnar.Batch, columns []int, keep func(row int32, key []byte) bool) *columnar.Batch {
	keys := c.encoder.encode(b, columns)
	c.selected = c.selected[:0]
	for row := range b.Selected() {
		if keep(row, keys.Key(row)) {
			c.selected = append(c.selected, row)
		}
	}
	return b.Select(c.selected)
}

// overlaps reports whether a file can hold one of the keys, by the bounds of their first column. Encoded keys sort as
// their values do, with null first.
func (c *changeSet) overlaps(f table.DataFile, first *column) bool {
	values := columnar.NewBuffer(first.stored, 3)
	if low, high := f.Bounds(first.field.ID); !appendBound(values, low) || !appendBound(values, high) {
		return true
	}
	values.AppendNull()
	encoded := c.encoder.encode(&columnar.Batch{Rows: 3, Cols: []arrow.Array{values.Array()}}, nil)
	low := string(encoded.Key(0))
	high := string(encoded.Key(1))
	null := string(encoded.Key(2))
	if c.sorted == nil {
		c.sorted = slices.Sorted(maps.Keys(c.last))
	}
	if strings.HasPrefix(c.sorted[0], null) && f.MayHaveNulls(first.field.ID) {
		return true
	}
	i, _ := slices.BinarySearch(c.sorted, low)
	return i < len(c.sorted) && (c.sorted[i] < high || strings.HasPrefix(c.sorted[i], high))
}

// appendBound reports whether there is a bound, of a type that keys usually have.
func appendBound(values *columnar.Buffer, bound []byte) bool {
	switch kind := values.Type.Kind; {
	case kind == columnar.String && bound != nil:
		values.AppendBytes(bound)
	case kind == columnar.Date && len(bound) == 4:
		values.AppendInt64(int64(int32(binary.LittleEndian.Uint32(bound))) * columnar.MillisPerDay)
	case kind == columnar.Int64 && len(bound) == 4:
		values.AppendInt64(int64(int32(binary.LittleEndian.Uint32(bound))))
	case (kind == columnar.Int64 || kind == columnar.Timestamp) && len(bound) == 8:
		values.AppendInt64(int64(binary.LittleEndian.Uint64(bound)))
	default:
		return false
	}
	return true
}
