package transport

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/millrace/millrace/log/internal/replication"
)

// A frame is a sequence of fetches or of answers, or one grant. Integers are big-endian,
// with these sizes in bytes:
//
//	fetch  = topic 16 | partition 4 | broker epoch 8 | id 8 | leader epoch 4 |
//	         partition epoch 4 | offset 8 | last epoch 4 | log start 8 |
//	         high watermark 8 | horizon stamp 8 | leave 1
//	answer = topic 16 | partition 4 | broker epoch 8 | id 8 | verdict 1 | log start 8 |
//	         high watermark 8 | log end 8 | horizon offset 8 | horizon stamp 8 |
//	         diverging epoch 4 | diverging end 8 | compacted 1 | throttled bytes 4 |
//	         length 4 | batches
//	grant  = bytes 4
const (
	fetchBytes  = 81
	answerBytes = 98
	grantBytes  = 4
)

const (
	// maxReadBytes bounds the batches of an answer, except that the first is always whole. A
	// partition moves at most this much per round trip and sync.
	maxReadBytes = 4 << 20
	// fullFrameBytes is the size at which a frame is sent although more answers are due, so
	// that the follower writes while the leader reads.
	fullFrameBytes = 256 << 10
	// maxKeptBytes is the largest buffer that is reused. Only a huge batch needs more.
	maxKeptBytes = 2 * maxReadBytes
)

var errMalformed = errors.New("malformed replication frame")

// answer is an entry of a leader's frame.
type answer struct {
	replication.Answer
	key       Key
	throttled int32 // how many bytes of batches count against the throttle
	batches   []byte
}

func appendFetch(b []byte, key Key, f *replication.Fetch) []byte {
	return encoder(b).key(key).int64(f.BrokerEpoch).int64(int64(f.ID)).int32(f.LeaderEpoch).int32(f.PartitionEpoch).
		int64(f.Offset).int32(f.LastEpoch).int64(f.LogStart).int64(f.HighWatermark).int64(f.HorizonStamp).bool(f.Leave)
}

// appendAnswer appends all of a but its batches.
func appendAnswer(b []byte, a *answer) []byte {
	return encoder(b).key(a.key).int64(a.BrokerEpoch).int64(int64(a.ID)).byte(byte(a.Verdict)).
		int64(a.LogStart).int64(a.HighWatermark).int64(a.LogEnd).int64(a.Horizon.Offset).int64(a.Horizon.Stamp).
		int32(a.DivergingEpoch).int64(a.DivergingEnd).bool(a.Compacted).int32(a.throttled).int32(int32(len(a.batches)))
}

type encoder []byte

func (e encoder) byte(v byte) encoder   { return append(e, v) }
func (e encoder) int32(v int32) encoder { return binary.BigEndian.AppendUint32(e, uint32(v)) }
func (e encoder) int64(v int64) encoder { return binary.BigEndian.AppendUint64(e, uint64(v)) }
func (e encoder) key(k Key) encoder     { return append(e, k.Topic[:]...).int32(k.Index) }

func (e encoder) bool(v bool) encoder {
	if v {
		return e.byte(1)
	}
	return e.byte(0)
}

// decoder is the unread part of a frame.
type decoder []byte

func (d *decoder) fetch() (key Key, f replication.Fetch, err error) {
	if len(*d) < fetchBytes {
		return key, f, errMalformed
	}
	key = d.key()
	f = replication.Fetch{BrokerEpoch: d.int64(), ID: uint64(d.int64()), LeaderEpoch: d.int32(), PartitionEpoch: d.int32(),
		Offset: d.int64(), LastEpoch: d.int32(), LogStart: d.int64(), HighWatermark: d.int64(), HorizonStamp: d.int64()}
	leave := d.byte()
	f.Leave = leave == 1
	if leave > 1 || f.Offset < 0 {
		return key, f, errMalformed
	}
	return key, f, nil
}

func (d *decoder) answer() (a answer, err error) {
	if len(*d) < answerBytes {
		return a, errMalformed
	}
	a.key = d.key()
	a.Answer = replication.Answer{BrokerEpoch: d.int64(), ID: uint64(d.int64()), Verdict: replication.Verdict(d.byte()),
		LogStart: d.int64(), HighWatermark: d.int64(), LogEnd: d.int64(), Horizon: replication.Horizon{Offset: d.int64(), Stamp: d.int64()},
		DivergingEpoch: d.int32(), DivergingEnd: d.int64()}
	compacted := d.byte()
	a.Compacted, a.throttled = compacted == 1, d.int32()
	length := d.int32()
	if compacted > 1 || a.throttled < 0 || a.throttled > length || int(length) > len(*d) ||
		a.Verdict > replication.Refused || (a.Verdict == replication.Records) != (length > 0) {
		return a, errMalformed
	}
	a.batches = d.next(int(length))
	return a, nil
}

func (d *decoder) byte() byte   { return d.next(1)[0] }
func (d *decoder) int32() int32 { return int32(binary.BigEndian.Uint32(d.next(4))) }
func (d *decoder) int64() int64 { return int64(binary.BigEndian.Uint64(d.next(8))) }
func (d *decoder) key() Key     { return Key{[16]byte(d.next(16)), d.int32()} }

func (d *decoder) next(n int) []byte {
	b := (*d)[:n]
	*d = (*d)[n:]
	return b
}

// Frame collects answers. Batches are read from the log directly to their place in it.
type Frame struct{ bytes []byte }

// Buffer returns the place for the next answer's batches. It implements storage.Allocator.
func (f *Frame) Buffer(size int) []byte {
	f.bytes = slices.Grow(f.bytes, answerBytes+size)
	at := len(f.bytes) + answerBytes
	return f.bytes[at : at+size]
}

// add appends an answer whose batches, if it has any, are in the last Buffer.
func (f *Frame) add(a *answer) {
	f.bytes = appendAnswer(f.bytes, a)
	f.bytes = f.bytes[:len(f.bytes)+len(a.batches)]
}

// reuse empties a buffer, or drops it if it is too large to keep.
func reuse(b []byte) []byte {
	if cap(b) > maxKeptBytes {
		return nil
	}
	return b[:0]
}
