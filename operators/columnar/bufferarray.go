package columnar

import (
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// arrayHeader is what Arrow needs around the values of a column. For a small batch, allocating
// it costs more than the rows do, so a Buffer keeps one from Reset to Reset. The array itself
// must be new each time: encoders tell by its identity that a column has changed.
type arrayHeader struct {
	taken   atomic.Bool // several goroutines may call Array
	buffers [3]memory.Buffer
	list    [3]*memory.Buffer
	data    array.Data
}

// freeHeader lets the next Array overwrite the one that a Reset has made invalid.
func (b *Buffer) freeHeader() {
	switch {
	case b.header != nil:
		b.header.taken.Store(false)
	case b.n > 0:
		b.header = &arrayHeader{}
	}
}

// Array wraps the column. The array refers to the buffer's memory.
func (b *Buffer) Array() arrow.Array {
	h := b.header
	if h == nil || h.taken.Swap(true) {
		h = &arrayHeader{}
	}
	buffers := h.list[:2]
	buffers[0] = nil
	if b.nulls > 0 {
		h.set(0, b.valid)
	}
	t := b.Type.Arrow()
	var elems []arrow.ArrayData
	switch b.Type.Kind {
	case Int64, Timestamp, Date, Decimal:
		h.set(1, arrow.Int64Traits.CastToBytes(b.I64[:b.n]))
	case Float64:
		h.set(1, arrow.Float64Traits.CastToBytes(b.F64[:b.n]))
	case Bool:
		h.set(1, b.Bits)
	case List:
		h.set(1, arrow.Int32Traits.CastToBytes(b.Off[:b.n+1]))
		elems = []arrow.ArrayData{b.elemData(t.(*arrow.ListType).Elem())}
	default:
		h.set(1, arrow.Int32Traits.CastToBytes(b.Off[:b.n+1]))
		h.set(2, b.Data)
		buffers = h.list[:]
	}
	h.data = array.Data{}
	h.data.Reset(t, b.n, buffers, elems, b.nulls, 0)
	h.data.Retain()
	return array.MakeFromData(&h.data)
}

func (h *arrayHeader) set(i int, bytes []byte) {
	h.buffers[i].Reset(bytes)
	h.list[i] = &h.buffers[i]
}
