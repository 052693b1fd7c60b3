package storage

import "github.com/millrace/millrace/internal/kafka/record"

// headersOnly is the Allocator of AppendHeaders.
type headersOnly struct {
	Allocator // never called
	dst       []byte
}

// AppendHeaders appends the first record.HeaderSize bytes of each batch that Read would return. It
// checks their offsets, but no checksum.
func (l *Log) AppendHeaders(dst []byte, offset int64, maxBytes int, upTo int64) ([]byte, error) {
	headers, _, err := l.ReadInto(headersOnly{dst: dst}, offset, maxBytes, upTo)
	if headers == nil {
		return dst, err
	}
	return headers, nil
}

// appendHeaders appends the headers of the batches from pos to end.
func (v *view) appendHeaders(dst []byte, w *walker, pos, end int64) ([]byte, error) {
	for pos < end {
		h, err := w.header(pos)
		if err != nil {
			return nil, err
		}
		if int64(h.Size()) > end-pos {
			return nil, v.badBatch(pos, "after offset %d", v.lowest)
		}
		if err := v.pass(pos, &h); err != nil {
			return nil, err
		}
		dst = append(dst, w.have[pos-w.haveAt:][:record.HeaderSize]...)
		pos, w.sparing = pos+int64(h.Size()), h.Size() > walkWindow/4
	}
	return dst, v.checkFollowing(pos, v.lowest)
}
