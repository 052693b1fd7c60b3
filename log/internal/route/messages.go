package route

import (
	"encoding/binary"
	"errors"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/share"
	"github.com/millrace/millrace/log/internal/txn"
)

// The methods between nodes. A message is a header and a list, both structs of this file in
// big-endian order; a new layout needs a new method name. Kafka's AddPartitionsToTxn and
// WriteTxnMarkers have no room for topic IDs, leader epochs or stamps.
//
//	method         request                                      response
//	methodIndex    empty                                        metadata index uint64
//	methodVerify   verifyHeader, []Leadership, transactional ID txn.Stamp, []int16 error codes
//	methodMarkers  metadata index uint64, []marker              nothing, []int16 error codes
//	methodShares   shareRequest, []share.Run, group ID          shareResponse, []share.Run
//	methodRequest  see Requests.forward
//	methodRelay    see Links.relay
const (
	methodIndex       = "metadata-index"
	methodVerify      = "txn-verify"
	methodMarkers     = "txn-markers"
	methodShares      = "share-state"
	methodRequest     = "session-request"
	methodRequestFrom = "session-request-from"
	methodRelay       = "relay"
)

var errMalformed = errors.New("malformed message from another node")

// Leadership names a partition in one leader epoch.
type Leadership struct {
	Topic       meta.ID
	Partition   int32
	LeaderEpoch int32
}

type verifyHeader struct {
	MetadataIndex uint64
	ProducerID    int64
	ProducerEpoch int16
	Version       int16
}

type marker struct {
	Leadership
	txn.Stamp
	ProducerID    int64
	ProducerEpoch int16
	Version       int16
	Commit        bool
}

type shareRequest struct {
	MetadataIndex uint64
	Load          bool // otherwise a save
	Topic         [16]byte
	Partition     int32
	State         shareHead
}

type shareResponse struct {
	Outcome uint8 // see shareOutcomes
	State   shareHead
}

// shareHead is a share.State without its runs.
type shareHead struct {
	ID          uint64
	LeaderEpoch int32
	Sequence    uint64
	Next        int64
	NextEpoch   int32
}

func headOf(s share.State) shareHead {
	return shareHead{s.ID, s.LeaderEpoch, s.Sequence, s.Next, s.NextEpoch}
}

func (h shareHead) with(runs []share.Run) share.State {
	return share.State{ID: h.ID, LeaderEpoch: h.LeaderEpoch, Sequence: h.Sequence, Next: h.Next, NextEpoch: h.NextEpoch, Runs: runs}
}

// encode returns header, the length of list as a uint32, and list.
func encode[H, E any](header H, list []E) []byte {
	var b []byte
	for _, part := range []any{header, uint32(len(list)), list} {
		var err error
		if b, err = binary.Append(b, binary.BigEndian, part); err != nil {
			panic(err) // a type without a fixed size
		}
	}
	return b
}

// decode reverses encode and also returns the bytes that follow the list.
func decode[H, E any](b []byte) (header H, list []E, rest []byte, err error) {
	n, err := binary.Decode(b, binary.BigEndian, &header)
	if err != nil || len(b) < n+4 {
		return header, nil, nil, errMalformed
	}
	count, b := binary.BigEndian.Uint32(b[n:]), b[n+4:]
	if int64(count) > int64(len(b)/binary.Size(new(E))) {
		return header, nil, nil, errMalformed
	}
	list = make([]E, count)
	n, err = binary.Decode(b, binary.BigEndian, list)
	return header, list, b[n:], err
}

// decodeCodes decodes a response that must have n error codes.
func decodeCodes[H any](b []byte, n int) (H, []int16, error) {
	header, codes, _, err := decode[H, int16](b)
	if err == nil && len(codes) != n {
		err = errMalformed
	}
	return header, codes, err
}
