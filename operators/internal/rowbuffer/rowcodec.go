package rowbuffer

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/unpack"
	"github.com/millrace/millrace/statestore"
)

// rowCodec encodes rows that are stored one by one:
//
//	shape (8 bytes)        the hash of its shape
//	of each column:        columnar.Buffer.Encode
//	event time             varint
//	trace context          length as uvarint, bytes
//	split                  length as uvarint, 0 if unknown; partition (varint), source
//	offset                 varint
//
// A batch names its columns, so that it can be read after the schema gains or loses some. That would
// double the size of a single row. Instead each state partition stores the list of names and types, the
// shape, once under its hash.
type rowCodec struct {
	state    *store
	tables   *statestore.Tables
	shape    []byte // of the schema
	id       []byte // its hash
	recorded bool   // the shape is in state
	shapes   map[string][]storedColumn
	splits   map[string]int32 // the numbers of encoded splits

	buf, split []byte
	one        [1]int32
}

// storedColumn is a column of a shape. It is decoded into the schema's column of index at, or into
// discard if there is none.
type storedColumn struct {
	at      int
	discard *columnar.Buffer
}

const shapeIDBytes = 8

func openRowCodec(s *store) (c *rowCodec, err error) {
	c = &rowCodec{state: s, shapes: map[string][]storedColumn{}, splits: map[string]int32{"": 0}}
	for _, column := range s.schema.Columns {
		c.shape = appendText(appendText(c.shape, column.Name), column.Type.Values())
	}
	c.id = binary.BigEndian.AppendUint64(nil, columnar.HashKey(c.shape))
	c.tables, err = s.family(shapeSpace, blobLayout)
	return c, err
}

// put encodes a row of a block into the blob of a slot.
func (c *rowCodec) put(t *statestore.Table, slot statestore.Slot, b *Block, row int32) error {
	if !c.recorded {
		if err := c.record(); err != nil {
			return err
		}
	}
	dst := append(c.buf[:0], c.id...)
	c.one[0] = row
	for _, column := range b.Cols {
		dst = column.Encode(dst, c.one[:])
	}
	dst = appendText(binary.AppendVarint(dst, b.Times[row]), b.Traces.At(row))
	c.split = c.split[:0]
	if b.from[row] > 0 {
		origin := c.state.origins.list[b.from[row]]
		c.split = append(binary.AppendVarint(c.split, int64(origin.Partition())), origin.Source()...)
	}
	c.buf = binary.AppendVarint(appendText(dst, c.split), b.offset[row])
	return t.SetBlob(slot, 0, c.buf)
}

// record stores the schema's shape in every state partition.
func (c *rowCodec) record() error {
	table := c.tables.At(0)
	for _, p := range c.state.view.Partitions() {
		slot, err := c.state.lookup.UpsertOne(table, p, c.id)
		if err != nil {
			return err
		}
		if err := table.SetBlob(slot, 0, c.shape); err != nil {
			return err
		}
	}
	c.recorded = true
	return nil
}

// get appends the row in the blob of a slot to a block. Of its key, only the partition is set.
func (c *rowCodec) get(t *statestore.Table, slot statestore.Slot, b *Block) error {
	partition := t.Partition(slot)
	if err := c.decode(t.Blob(slot, 0), partition, b); err != nil {
		return fmt.Errorf("a buffered row of state partition %d: %w", partition, err)
	}
	b.Keys.Partition = append(b.Keys.Partition, partition)
	return nil
}

func (c *rowCodec) decode(src []byte, partition int32, b *Block) error {
	d := unpack.Reader{Src: src}
	columns, err := c.columns(partition, d.Bytes(shapeIDBytes))
	if err != nil {
		return err
	}
	if err := decodeColumns(&d, columns, b); err != nil {
		return err
	}
	b.Times = append(b.Times, d.Varint())
	b.Traces.Add(b.Len()-1, d.Bytes(d.Uvarint()))
	b.from = append(b.from, c.origin(d.Bytes(d.Uvarint())))
	b.offset = append(b.offset, d.Varint())
	if len(d.Src) > 0 {
		d.Fail()
	}
	if d.Err != nil {
		return d.Err
	}
	return fillMissing(c.state.schema, b)
}

// decodeColumns appends the values of one row to a block.
func decodeColumns(d *unpack.Reader, columns []storedColumn, b *Block) (err error) {
	for _, column := range columns {
		into := column.discard
		if into == nil {
			into = b.Cols[column.at]
		} else {
			into.Reset(into.Type)
		}
		if d.Src, err = into.Decode(d.Src, 1); err != nil {
			return err
		}
	}
	return nil
}

// origin returns the number of an encoded split.
func (c *rowCodec) origin(split []byte) int32 {
	n, ok := c.splits[string(split)]
	if !ok {
		d := unpack.Reader{Src: split}
		partition := int32(d.Varint())
		n = c.state.origins.number(columnar.NewOrigin(string(d.Src), partition))
		c.splits[string(split)] = n
	}
	return n
}

// columns returns the columns of a shape.
func (c *rowCodec) columns(partition int32, id []byte) ([]storedColumn, error) {
	columns, ok := c.shapes[string(id)]
	if ok {
		return columns, nil
	}
	table := c.tables.At(0)
	slot, ok, err := table.FetchKey(partition, id)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, fmt.Errorf("its list of columns, %x, is missing", id)
	}
	if columns, err = parseShape(table.Blob(slot, 0), c.state.schema); err == nil {
		c.shapes[string(id)] = columns
	}
	return columns, err
}

// parseShape matches the columns of a shape with those of a schema.
func parseShape(shape []byte, schema *columnar.Schema) (columns []storedColumn, err error) {
	for d := (unpack.Reader{Src: shape}); len(d.Src) > 0; {
		column := storedColumn{at: columnOf(schema, d.Text())}
		typ, err := columnar.ParseType(d.Text())
		if err != nil {
			return nil, err
		}
		if column.at < 0 || !schema.Columns[column.at].Type.SameValues(typ) {
			column.discard = columnar.NewBuffer(typ, 0)
		}
		columns = append(columns, column)
	}
	return columns, nil
}
