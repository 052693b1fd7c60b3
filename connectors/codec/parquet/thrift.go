package parquet

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/parquet-go/parquet-go/encoding/thrift"
)

// Limits on metadata. The library recurses and allocates as the data tells it to, and a stack overflow
// cannot be recovered.
const (
	maxThriftDepth = 16      // a footer has 8 levels
	maxThriftList  = 1 << 17 // columns of a file, or its row groups
)

var (
	compact        = &thrift.CompactProtocol{}
	errThrift      = errors.New("invalid metadata")
	errThriftLimit = errors.New("metadata has more than 131072 columns or row groups, or is nested too deeply")
)

// unmarshal decodes the structure at the start of b, and returns its length. If b is too short, the
// error is io.ErrUnexpectedEOF.
func unmarshal(b []byte, into any) (int, error) {
	w := thriftWalker{rest: b}
	w.value(thrift.STRUCT, 0)
	if w.err != nil {
		return 0, w.err
	}
	n := len(b) - len(w.rest)
	if err := thrift.Unmarshal(compact, b[:n], into); err != nil {
		return 0, errThrift
	}
	return n, nil
}

// thriftWalker passes over values in Thrift's compact protocol. After an error it reads zeros.
type thriftWalker struct {
	rest []byte
	err  error
}

func (w *thriftWalker) value(t thrift.Type, depth int) {
	if depth > maxThriftDepth {
		w.fail(errThriftLimit)
		return
	}
	switch t {
	case thrift.TRUE, thrift.FALSE, thrift.I8:
		w.take(1)
	case thrift.I16, thrift.I32, thrift.I64:
		w.uvarint()
	case thrift.DOUBLE:
		w.take(8)
	case thrift.BINARY:
		w.take(w.uvarint())
	case thrift.LIST, thrift.SET:
		w.list(depth)
	case thrift.STRUCT:
		w.fields(depth)
	default: // Parquet has no maps
		w.fail(errThrift)
	}
}

func (w *thriftWalker) list(depth int) {
	head := w.byte()
	n := uint64(head >> 4)
	if n == 15 {
		n = w.uvarint()
	}
	if n > maxThriftList {
		w.fail(errThriftLimit)
	}
	for ; n > 0 && w.err == nil; n-- {
		w.value(thrift.Type(head&15), depth+1)
	}
}

func (w *thriftWalker) fields(depth int) {
	for head := w.byte(); head != 0; head = w.byte() {
		if head>>4 == 0 {
			w.uvarint() // the field's number
		}
		if t := thrift.Type(head & 15); t != thrift.TRUE && t != thrift.FALSE { // those are their own value
			w.value(t, depth+1)
		}
	}
}

func (w *thriftWalker) byte() (b byte) {
	if taken := w.take(1); taken != nil {
		b = taken[0]
	}
	return b
}

func (w *thriftWalker) uvarint() uint64 {
	v, n := binary.Uvarint(w.rest)
	switch {
	case n == 0:
		w.fail(io.ErrUnexpectedEOF)
	case n < 0:
		w.fail(errThrift)
	default:
		w.rest = w.rest[n:]
	}
	return v
}

func (w *thriftWalker) take(n uint64) (taken []byte) {
	if n > uint64(len(w.rest)) {
		w.fail(io.ErrUnexpectedEOF)
		return nil
	}
	taken, w.rest = w.rest[:n], w.rest[n:]
	return taken
}

func (w *thriftWalker) fail(err error) {
	w.rest = nil
	if w.err == nil {
		w.err = err
	}
}
