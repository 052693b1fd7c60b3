package search

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"maps"
	"math"
	"slices"
)

// unbounded ends a span that reaches to wherever the partition ends when it is read.
const unbounded = math.MaxInt64

// span is the offsets [from, to).
type span struct{ from, to int64 }

func (s span) size() int64 { return max(s.to-s.from, 0) }

// cursor holds the offsets to read, by partition. Its text is the base64 of
//
//	topic id [16]byte, then for each partition three uvarints: number, from, to
type cursor map[int32]span

func (c cursor) encode(topicID [16]byte) string {
	b := topicID[:]
	for _, p := range slices.Sorted(maps.Keys(c)) {
		for _, n := range []int64{int64(p), c[p].from, c[p].to} {
			b = binary.AppendUvarint(b, uint64(n))
		}
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// decodeCursor returns nil for "".
func decodeCursor(text string, topicID [16]byte) (cursor, error) {
	if text == "" {
		return nil, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	b, sameTopic := bytes.CutPrefix(b, topicID[:])
	if err != nil || !sameTopic {
		return nil, ErrCursor
	}
	c := cursor{}
	for len(b) > 0 {
		var fields [3]int64
		for i := range fields {
			n, size := binary.Uvarint(b)
			if size <= 0 || n > math.MaxInt64 {
				return nil, ErrCursor
			}
			fields[i], b = int64(n), b[size:]
		}
		c[int32(fields[0])] = span{fields[1], fields[2]}
	}
	return c, nil
}

// follows reports whether c is a page's Newer, which also covers partitions added since.
func (c cursor) follows() bool {
	for _, s := range c {
		if s.to == unbounded {
			return true
		}
	}
	return false
}
