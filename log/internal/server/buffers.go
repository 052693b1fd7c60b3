package server

import "github.com/millrace/millrace/internal/kafka/buffers"

// maxKeptReply bounds a buffer that is kept for encoding responses without records.
const maxKeptReply = 256 << 10

// release frees the frame's bytes and reservation. It may be called twice.
func (f *frame) release(strict bool) {
	switch {
	case !f.mapped:
		buffers.Put(f.rest, strict)
	default:
		if strict {
			buffers.Poison(f.rest)
		}
		unmapBuffer(f.rest)
	}
	f.rest, f.mapped = nil, false
	f.reserved.Release()
}
