package meta

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"math/rand/v2"
)

// ID is the random UUID of a cluster, topic or data directory. The zero ID means none.
type ID [16]byte

// NewID generates a version 4 UUID. Its text form never starts with a dash, so it is
// safe as a command-line argument.
func NewID(source *rand.Rand) ID {
	for {
		var id ID
		binary.BigEndian.PutUint64(id[:8], source.Uint64())
		binary.BigEndian.PutUint64(id[8:], source.Uint64())
		id[6] = id[6]&0x0f | 0x40
		id[8] = id[8]&0x3f | 0x80
		if id.String()[0] != '-' {
			return id
		}
	}
}

// String formats the id as Kafka's tools do: URL-safe base64 without padding.
func (id ID) String() string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// IsZero reports whether the id is unset.
func (id ID) IsZero() bool { return id == ID{} }

// RaftID returns the quorum member id for a directory id: its first 63 bits. A wiped
// disk gets a new directory id, so it rejoins as a new member and never as one that has
// forgotten its vote.
func (id ID) RaftID() uint64 { return binary.BigEndian.Uint64(id[:8]) >> 1 }

func compareIDs(a, b ID) int { return bytes.Compare(a[:], b[:]) }
