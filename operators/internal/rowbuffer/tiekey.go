package rowbuffer

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/apache/arrow-go/v18/arrow/bitutil"

	"github.com/millrace/millrace/operators/columnar"
)

// appendTieKey appends bytes that order rows as Block.compare does. Rows with equal bytes are
// interchangeable, also between versions of a pipeline, since the bytes end with the shape.
func (c *rowCodec) appendTieKey(dst []byte, b *Block, row int32) []byte {
	origin := c.state.origins.list[b.from[row]]
	c.split = append(c.split[:0], origin.Source()...)
	dst = binary.BigEndian.AppendUint32(appendEscaped(dst, c.split), uint32(origin.Partition()))
	dst = appendOrdered(dst, b.offset[row])
	for _, column := range b.Cols {
		dst = appendValue(dst, column, row)
	}
	return append(appendEscaped(dst, b.Traces.At(row)), c.id...)
}

// appendValue appends bytes that order values as compareValues does.
func appendValue(dst []byte, b *columnar.Buffer, i int32) []byte {
	if b.IsNull(int(i)) {
		return append(dst, 0)
	}
	dst = append(dst, 1)
	switch b.Type.Kind {
	case columnar.Int64, columnar.Timestamp, columnar.Date, columnar.Decimal:
		return appendOrdered(dst, b.I64[i])
	case columnar.Float64:
		return binary.BigEndian.AppendUint64(dst, math.Float64bits(b.F64[i]))
	case columnar.Bool:
		return append(dst, byte(bit(bitutil.BitIsSet(b.Bits, int(i)))))
	case columnar.List:
		for element := b.Off[i]; element < b.Off[i+1]; element++ {
			dst = append(dst, 1)
			for _, column := range b.Elems {
				dst = appendValue(dst, column, element)
			}
		}
		return append(dst, 0)
	}
	return appendEscaped(dst, b.Data[b.Off[i]:b.Off[i+1]])
}

func appendOrdered(dst []byte, v int64) []byte {
	return binary.BigEndian.AppendUint64(dst, columnar.OrderedInt64(v))
}

// appendEscaped appends text so that it keeps its order whatever follows it.
func appendEscaped(dst, text []byte) []byte {
	for {
		before, after, found := bytes.Cut(text, []byte{0})
		dst = append(dst, before...)
		if !found {
			return append(dst, 0, 1)
		}
		dst, text = append(dst, 0, 0xff), after
	}
}
