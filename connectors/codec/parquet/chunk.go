package parquet

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"math"
	"math/bits"

	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/operators/columnar"
)

// A page ends with the row that reaches one of these.
const (
	pageBytes = 1 << 20
	pageSlots = 1 << 15
)

// chunkEncoder writes column chunks in the encodings that every reader knows: pages of version 1, with
// PLAIN or a dictionary.
type chunkEncoder struct {
	out        *output
	compressor compressor
	dictionary dictionary

	meta               format.ColumnMetaData // of the current chunk
	body, part, packed []byte
}

func (e *chunkEncoder) write(l *leafBuffer) format.ColumnMetaData {
	slots, start := max(len(l.defs), l.values.Len()), e.out.size
	e.meta = format.ColumnMetaData{Type: l.physical, PathInSchema: l.path, Codec: e.compressor.CompressionCodec(),
		NumValues: int64(slots), Encoding: []format.Encoding{format.Plain, format.RLE}}
	encoding, distinct := format.Plain, l.values
	if e.dictionary.build(l.values) {
		encoding, distinct = format.RLEDictionary, &e.dictionary.entries
		e.meta.Encoding, e.meta.DictionaryPageOffset = append(e.meta.Encoding, encoding), start
		e.body = l.appendPlain(e.body[:0], distinct, 0, distinct.Len())
		e.writePage(pageHeader{Type: format.DictionaryPage, Dictionary: thrift.New(format.DictionaryPageHeader{NumValues: int32(distinct.Len())})})
	}
	e.meta.DataPageOffset = e.out.size
	for from := (pageEdge{}); from.slot < slots; {
		to := l.pageEnd(from, slots)
		e.writeData(l, encoding, from, to)
		from = to
	}
	e.meta.Statistics.NullCount = int64(slots - l.values.Len())
	e.meta.Statistics.MinValue, e.meta.Statistics.MaxValue = l.chunkBounds(distinct)
	e.meta.TotalCompressedSize = e.out.size - start
	return e.meta
}

// pageEdge counts what precedes the start or end of a page.
type pageEdge struct{ slot, value int }

func (l *leafBuffer) pageEnd(from pageEdge, slots int) (to pageEdge) {
	offsets := l.values.Off
	for to = from; to.slot < slots; to.slot++ {
		full := to.slot-from.slot >= pageSlots || len(offsets) > 1 && offsets[to.value]-offsets[from.value] >= pageBytes
		if full && (l.rep == 0 || l.reps[to.slot] == 0) {
			break
		}
		if l.def == 0 || l.defs[to.slot] == l.def {
			to.value++
		}
	}
	return to
}

func (e *chunkEncoder) writeData(l *leafBuffer, encoding format.Encoding, from, to pageEdge) {
	e.body = e.body[:0]
	if l.rep > 0 {
		e.addLevels(l.reps[from.slot:to.slot], l.rep)
	}
	if l.def > 0 {
		e.addLevels(l.defs[from.slot:to.slot], l.def)
	}
	if encoding == format.Plain {
		e.body = l.appendPlain(e.body, l.values, from.value, to.value)
	} else {
		runs := rle.Encoding{BitWidth: max(1, bits.Len(uint(e.dictionary.entries.Len()-1)))}
		e.part = e.check(runs.EncodeInt32(e.part, e.dictionary.indexes[from.value:to.value]))
		e.body = append(append(e.body, byte(runs.BitWidth)), e.part...)
	}
	e.writePage(pageHeader{Type: format.DataPage, V1: thrift.New(dataHeaderV1{int32(to.slot - from.slot), encoding, format.RLE, format.RLE})})
}

func (e *chunkEncoder) addLevels(levels []uint8, highest uint8) {
	runs := rle.Encoding{BitWidth: levelBits(highest)}
	e.part = e.check(runs.EncodeLevels(e.part, levels))
	e.body = append(binary.LittleEndian.AppendUint32(e.body, uint32(len(e.part))), e.part...)
}

func (e *chunkEncoder) writePage(h pageHeader) {
	e.packed = e.check(e.compressor.Encode(e.packed[:cap(e.packed)], e.body))
	h.Bytes = int32(len(e.body))
	h.StoredBytes = int32(len(e.packed))
	h.CRC = thrift.New(int32(crc32.ChecksumIEEE(e.packed)))
	header := e.check(thrift.Marshal(compact, &h))
	e.out.write(header)
	e.out.write(e.packed)
	e.meta.TotalUncompressedSize += int64(len(header) + len(e.body))
}

// check makes an error that of the output.
func (e *chunkEncoder) check(b []byte, err error) []byte {
	e.out.err = cmp.Or(e.out.err, err)
	return b
}

// appendPlain appends the values [from, to).
func (l *leafBuffer) appendPlain(dst []byte, v *columnar.Buffer, from, to int) []byte {
	switch l.physical {
	case format.Int64:
		for _, n := range v.I64[from:to] {
			dst = binary.LittleEndian.AppendUint64(dst, uint64(n))
		}
	case format.Int32:
		for _, n := range v.I64[from:to] {
			if v.Type.Kind == columnar.Date {
				n /= columnar.MillisPerDay
			}
			dst = binary.LittleEndian.AppendUint32(dst, uint32(n))
		}
	case format.Double:
		for _, f := range v.F64[from:to] {
			dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(f))
		}
	case format.Float:
		for _, f := range v.F64[from:to] {
			dst = binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(f)))
		}
	case format.FixedLenByteArray:
		for _, end := range v.Off[from+1 : to+1] {
			dst = append(dst, v.Data[int(end)-l.given.Width:end]...)
		}
	case format.Boolean:
		for i := from; i < to; i++ {
			if (i-from)%8 == 0 {
				dst = append(dst, 0)
			}
			dst[len(dst)-1] |= v.Bits[i/8] >> (i % 8) & 1 << ((i - from) % 8)
		}
	default:
		for i := from; i < to; i++ {
			value := bytesAt(v, i)
			dst = append(binary.LittleEndian.AppendUint32(dst, uint32(len(value))), value...)
		}
	}
	return dst
}

func bytesAt(v *columnar.Buffer, i int) []byte { return v.Data[v.Off[i]:v.Off[i+1]] }
