package wire

import (
	"io"
	"net"
	"syscall"
)

// Stream is one partition's records that stay in their file until the response is written.
type Stream struct {
	Head   []byte // the first bytes, which stand in for all of them in the response
	Size   int
	Source Source
}

// Source has all bytes of a Stream, including its Head.
type Source interface {
	io.ReaderAt
	// File returns the operating system's file, or nil if there is none, and where the bytes begin in it.
	File() (file syscall.Conn, start int64)
}

// Streams are the streams of a Fetch response, by the address of their Head. The zero value has none.
type Streams map[*byte]*Stream

// Add adds a stream, whose Head the caller puts into the response.
func (all *Streams) Add(s *Stream) {
	if *all == nil {
		*all = Streams{}
	}
	(*all)[&s.Head[0]] = s
}

// Of returns the stream whose Head is the slice b, or nil.
func (all Streams) Of(b []byte) *Stream {
	if len(b) == 0 {
		return nil
	}
	return all[&b[0]]
}

// Cut divides a frame after the first Head. If it has none, s is nil and before is all of it.
func (all Streams) Cut(frame net.Buffers) (before net.Buffers, s *Stream, after net.Buffers) {
	for i, b := range frame {
		if s := all.Of(b); s != nil {
			return frame[:i+1], s, frame[i+1:]
		}
	}
	return frame, nil, nil
}

// FrameSize returns the number of bytes in a frame, with its streams.
func (all Streams) FrameSize(frame net.Buffers) (n int64) {
	for _, b := range frame {
		if s := all.Of(b); s != nil {
			n += int64(s.Size)
		} else {
			n += int64(len(b))
		}
	}
	return n
}
