package rowbuffer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/spelling"
	"github.com/millrace/millrace/operators/internal/unpack"
)

// Rows of one state partition and one pane are kept in state as batches:
//
//	version (1 byte)                   2 if any row has a trace context, else 1
//	rows, columns                      uvarint each
//	of each column:                    name and type (length as uvarint, bytes), columnar.Buffer.Encode
//	of each row: event time            varint, from the pane's name
//	of each row, in version 2:         trace context (length as uvarint, bytes)
//	splits                             uvarint: how many follow
//	of each split:                     source (length as uvarint, bytes), partition (varint)
//	of each row, if there are splits:  number of its split from 1 on, 0 if unknown; offset (varint)
//
// Columns have names, so that rows can be read after the schema gains or loses some.
const (
	batchVersion  = 1
	tracedVersion = 2
)

// errBatch is wrapped when bytes from state are not a batch of rows.
var errBatch = errors.New("invalid batch of buffered rows")

// appendBatch encodes rows of a block.
func appendBatch(dst []byte, schema *columnar.Schema, b *Block, rows []int32, start int64, o *origins) []byte {
	version := byte(batchVersion)
	if b.Traces.OrNil() != nil && slices.ContainsFunc(rows, func(i int32) bool { return b.Traces.At(i) != nil }) {
		version = tracedVersion
	}
	dst = append(dst, version)
	dst = binary.AppendUvarint(dst, uint64(len(rows)))
	dst = binary.AppendUvarint(dst, uint64(len(b.Cols)))
	for i, c := range b.Cols {
		dst = appendText(dst, schema.Columns[i].Name)
		dst = appendText(dst, c.Type.Values())
		dst = c.Encode(dst, rows)
	}
	for _, i := range rows {
		dst = binary.AppendVarint(dst, b.Times[i]-start)
	}
	if version == tracedVersion {
		for _, i := range rows {
			dst = appendText(dst, b.Traces.At(i))
		}
	}
	var known []int32
	for _, i := range rows {
		if b.from[i] > 0 && !slices.Contains(known, b.from[i]) {
			known = append(known, b.from[i])
		}
	}
	dst = binary.AppendUvarint(dst, uint64(len(known)))
	for _, k := range known {
		dst = appendText(dst, o.list[k].Source())
		dst = binary.AppendVarint(dst, int64(o.list[k].Partition()))
	}
	if len(known) == 0 {
		return dst
	}
	for _, i := range rows {
		dst = binary.AppendUvarint(dst, uint64(1+slices.Index(known, b.from[i])))
		dst = binary.AppendVarint(dst, b.offset[i])
	}
	return dst
}

func appendText[T string | []byte](dst []byte, s T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// decodeBatch appends a batch's rows to a block, without keys. Columns that were removed or
// changed type are skipped; new columns are null.
func decodeBatch(src []byte, schema *columnar.Schema, b *Block, start int64, o *origins) error {
	if err := readBatch(src, schema, b, start, o); err != nil {
		return err
	}
	return fillMissing(schema, b)
}

// readBatch is like decodeBatch, but appends nothing to the columns that the batch lacks.
func readBatch(src []byte, schema *columnar.Schema, b *Block, start int64, o *origins) error {
	d := &unpack.Reader{Src: src}
	version := d.Byte()
	if version != batchVersion && version != tracedVersion {
		return fmt.Errorf("%w: it begins with %x", errBatch, src[:min(len(src), 4)])
	}
	rows, columns := d.Count(), d.Count()
	had := len(b.Times)
	for range columns {
		name := d.Text()
		typ, err := columnar.ParseType(d.Text())
		if err != nil {
			return fmt.Errorf("%w: column %s: %w", errBatch, name, err)
		}
		col := columnar.NewBuffer(typ, 0) // discarded unless the schema has the column
		if i := columnOf(schema, name); i >= 0 && schema.Columns[i].Type.SameValues(typ) && b.Cols[i].Len() == had {
			col = b.Cols[i]
		}
		rest, err := col.Decode(d.Src, rows)
		if err != nil {
			return fmt.Errorf("%w: column %s: %w", errBatch, name, err)
		}
		d.Src = rest
	}
	for range rows {
		b.Times = append(b.Times, start+d.Varint())
	}
	if version == tracedVersion {
		for i := range rows {
			b.Traces.Add(had+i, d.Bytes(d.Uvarint()))
		}
	}
	readOrigins(d, b, rows, o)
	if len(d.Src) > 0 {
		d.Fail()
	}
	if d.Err != nil {
		return fmt.Errorf("%w: %w", errBatch, d.Err)
	}
	return nil
}

// ComputedPrefix begins the name of a column that holds the value of an expression, whose text follows.
const ComputedPrefix = "= "

// columnOf returns the index of a stored column in a schema, or -1. An expression may have been reworded since.
func columnOf(schema *columnar.Schema, name string) int {
	text, computed := strings.CutPrefix(name, ComputedPrefix)
	if i := schema.Index(name); i >= 0 || !computed {
		return i
	}
	text = spelling.Normal(text)
	return slices.IndexFunc(schema.Columns, func(c columnar.Column) bool {
		other, computed := strings.CutPrefix(c.Name, ComputedPrefix)
		return computed && spelling.Normal(other) == text
	})
}

// fillMissing appends nulls for the columns that a stored batch lacks.
func fillMissing(schema *columnar.Schema, b *Block) error {
	for i, c := range schema.Columns {
		if b.Cols[i].Len() == len(b.Times) {
			continue
		}
		if !c.Type.Nullable {
			return fmt.Errorf("rows buffered by the previous version of the pipeline have no column %s of type %s; declare it as %s|null, at least until they have been emitted", c.Name, c.Type, c.Type)
		}
		for b.Cols[i].Len() < len(b.Times) {
			b.Cols[i].AppendNull()
		}
	}
	return nil
}

// readOrigins appends where rows came from.
func readOrigins(d *unpack.Reader, b *Block, rows int, o *origins) {
	numbers := []int32{0}
	for range d.Count() {
		source, partition := d.Text(), d.Varint()
		if partition < 0 || partition > math.MaxInt32 {
			d.Fail()
			return
		}
		numbers = append(numbers, o.number(columnar.NewOrigin(source, int32(partition))))
	}
	for range rows {
		from, offset := int32(0), int64(0)
		if len(numbers) > 1 {
			n := d.Uvarint()
			if n >= uint64(len(numbers)) {
				d.Fail()
				return
			}
			from, offset = numbers[n], d.Varint()
		}
		b.from, b.offset = append(b.from, from), append(b.offset, offset)
	}
}
