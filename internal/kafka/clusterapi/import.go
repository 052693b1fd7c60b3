package clusterapi

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"strings"
)

const (
	// ImportSourceKey is the config of a topic that is being imported. Its value is an ImportSource.
	ImportSourceKey = "import.source"
	// ImportedProducer is set in the producer ID of every imported batch, and in no ID that a cluster hands out.
	ImportedProducer int64 = 1 << 62
	// KeptIDBytes is how much of its source's ID an imported topic keeps if the cluster has had that ID before.
	// So the topic's origin shows even after the cut-over.
	KeptIDBytes = 12
	// ImportClient is the client ID of an import at its target. Only that client sees a returning topic: one that is
	// being imported from a copy of the same cluster. This keeps consumers from starting early, and guards no secret.
	ImportClient = "millrace-import"
	// ReturnedEpoch is the leader epoch with which a returning topic opens. So the log itself shows where the
	// restored records end. No other partition gets near it.
	ReturnedEpoch int32 = 1 << 30
)

// ImportRequest asks to append a partition's batches at the offsets that they have.
type ImportRequest struct {
	// End is where the log must end. Otherwise the answer is OFFSET_OUT_OF_RANGE.
	End int64 `json:"end"`
}

// ImportSource identifies a topic of another cluster.
type ImportSource struct {
	Cluster string
	Topic   [16]byte
}

// ParseImportSource is the inverse of String.
func ParseImportSource(value string) (s ImportSource, ok bool) {
	slash := strings.LastIndexByte(value, '/')
	id, err := base64.RawURLEncoding.DecodeString(value[slash+1:])
	if slash < 0 || err != nil || len(id) != len(s.Topic) {
		return s, false
	}
	s = ImportSource{value[:slash], [16]byte(id)}
	return s, s.Topic != [16]byte{}
}

// String returns CLUSTER/TOPIC, with both IDs as Kafka's tools print them.
func (s ImportSource) String() string {
	return s.Cluster + "/" + base64.RawURLEncoding.EncodeToString(s.Topic[:])
}

// SuccessorID returns an ID for the import of a topic whose own ID is taken. After the kept bytes it has two of a
// checksum of the source's ID, and then the last two of random.
func SuccessorID(source, random [16]byte) [16]byte {
	id := random
	copy(id[:], source[:KeptIDBytes])
	binary.BigEndian.PutUint16(id[KeptIDBytes:], uint16(crc32.ChecksumIEEE(source[:])))
	return id
}
