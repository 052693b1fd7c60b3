package events

import (
	"encoding/binary"
	"encoding/hex"
)

// UUID appends an ID that looks like a random UUID, and differs for each i.
func UUID(b []byte, i int) []byte {
	var raw [16]byte
	first := mix(uint64(i) + golden)
	binary.BigEndian.PutUint64(raw[:], first)
	binary.BigEndian.PutUint64(raw[8:], mix(first))
	b = hex.AppendEncode(b, raw[:4])
	for _, group := range [...][]byte{raw[4:6], raw[6:8], raw[8:10], raw[10:]} {
		b = hex.AppendEncode(append(b, '-'), group)
	}
	return b
}
