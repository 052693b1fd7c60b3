package wire

import (
	"encoding/binary"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Fetch responses have their own encoder because kmsg's is slow in both common cases. With
// many records it copies them all, a quarter of a loopback consumer's CPU time. With many
// empty partitions it compares three tagged structs of each to their defaults by
// reflection, half the cost of such a poll. Here large batches stay in place for a vectored
// write. A test checks that the bytes equal kmsg's in every version.

// spliceBytes is the size from which records are referenced instead of copied.
const spliceBytes = 8 << 10

// Encode returns a response's frame as buffers that alias dst and the response's records,
// and returns dst, possibly grown, for reuse. A stream contributes only its head, as a
// separate buffer. The frame is nil if a string is too long, as when a message repeats a name of 32 KiB.
func Encode(dst []byte, correlation int32, resp kmsg.Response, streams Streams) (frame net.Buffers, kept []byte) {
	e := fetchFrame{b: dst[:0], flexible: resp.IsFlexible(), streams: streams}
	switch resp := resp.(type) {
	case *kmsg.FetchResponse:
		e.response(correlation, resp)
	case *kmsg.ShareFetchResponse:
		e.shareResponse(correlation, resp)
	default:
		if dst = appendResponse(dst[:0], correlation, resp); dst == nil {
			return nil, nil
		}
		return net.Buffers{dst}, dst
	}
	return e.pieces(), e.b
}

// fetchFrame builds the frame of a Fetch or ShareFetch response.
type fetchFrame struct {
	b        []byte // everything except spliced records
	flexible bool
	streams  Streams
	splices  []splice
	size     int // total bytes in splices
}

// splice inserts records at position at of fetchFrame.b.
type splice struct {
	at      int
	records []byte
}

func (e *fetchFrame) response(correlation int32, f *kmsg.FetchResponse) {
	e.i32(0) // the length
	e.i32(correlation)
	e.noTags()
	e.i32(f.ThrottleMillis)
	if f.Version >= 7 {
		e.i16(f.ErrorCode)
		e.i32(f.SessionID)
	}
	e.length(len(f.Topics), false)
	for i := range f.Topics {
		t := &f.Topics[i]
		switch {
		case f.Version >= 13:
			e.b = append(e.b, t.TopicID[:]...)
		case e.flexible:
			e.length(len(t.Topic), false)
			e.b = append(e.b, t.Topic...)
		default:
			e.i16(int16(len(t.Topic)))
			e.b = append(e.b, t.Topic...)
		}
		e.length(len(t.Partitions), false)
		for j := range t.Partitions {
			e.partition(&t.Partitions[j], f.Version)
		}
		e.noTags()
	}
	e.brokers(f.Brokers)
	binary.BigEndian.PutUint32(e.b, uint32(len(e.b)+e.size-4))
}

func (e *fetchFrame) partition(p *kmsg.FetchResponseTopicPartition, version int16) {
	e.i32(p.Partition)
	e.i16(p.ErrorCode)
	e.i64(p.HighWatermark)
	e.i64(p.LastStableOffset)
	if version >= 5 {
		e.i64(p.LogStartOffset)
	}
	e.length(len(p.AbortedTransactions), p.AbortedTransactions == nil)
	for i := range p.AbortedTransactions {
		e.i64(p.AbortedTransactions[i].ProducerID)
		e.i64(p.AbortedTransactions[i].FirstOffset)
		e.noTags()
	}
	if version >= 11 {
		e.i32(p.PreferredReadReplica)
	}
	e.records(p.RecordBatches)
	if e.flexible {
		e.partitionTags(p)
	}
}

func (e *fetchFrame) records(batches []byte) {
	size := len(batches)
	stream := e.streams.Of(batches)
	if stream != nil {
		size = stream.Size
	}
	e.length(size, batches == nil)
	if size < spliceBytes && stream == nil {
		e.b = append(e.b, batches...)
	} else {
		e.splices = append(e.splices, splice{len(e.b), batches})
		e.size += size
	}
}

// partitionTags encodes DivergingEpoch (tag 0) and CurrentLeader (tag 1) unless they are
// -1.
func (e *fetchFrame) partitionTags(p *kmsg.FetchResponseTopicPartition) {
	d, l := &p.DivergingEpoch, &p.CurrentLeader
	diverges, moved := d.Epoch != -1 || d.EndOffset != -1, l.LeaderID != -1 || l.LeaderEpoch != -1
	n := byte(0)
	if diverges {
		n++
	}
	if moved {
		n++
	}
	e.b = append(e.b, n)
	if diverges {
		e.b = append(e.b, 0, 4+8+1)
		e.i32(d.Epoch)
		e.i64(d.EndOffset)
		e.noTags()
	}
	if moved {
		e.b = append(e.b, 1, 4+4+1)
		e.i32(l.LeaderID)
		e.i32(l.LeaderEpoch)
		e.noTags()
	}
}

// brokers encodes the endpoints of hinted leaders (tag 0 of the response).
func (e *fetchFrame) brokers(list []kmsg.FetchResponseBroker) {
	if !e.flexible {
		return
	}
	if len(list) == 0 {
		e.noTags()
		return
	}
	in := fetchFrame{flexible: true}
	in.length(len(list), false)
	for i := range list {
		b := &list[i]
		in.i32(b.NodeID)
		in.length(len(b.Host), false)
		in.b = append(in.b, b.Host...)
		in.i32(b.Port)
		in.length(0, true) // no rack
		in.noTags()
	}
	e.b = append(e.b, 1, 0)
	e.b = binary.AppendUvarint(e.b, uint64(len(in.b)))
	e.b = append(e.b, in.b...)
}

func (e *fetchFrame) i16(v int16) { e.b = binary.BigEndian.AppendUint16(e.b, uint16(v)) }
func (e *fetchFrame) i32(v int32) { e.b = binary.BigEndian.AppendUint32(e.b, uint32(v)) }
func (e *fetchFrame) i64(v int64) { e.b = binary.BigEndian.AppendUint64(e.b, uint64(v)) }

// length encodes the length of an array, of bytes or, in flexible versions, of a string.
func (e *fetchFrame) length(n int, null bool) {
	switch {
	case e.flexible && null:
		e.b = append(e.b, 0)
	case e.flexible:
		e.b = binary.AppendUvarint(e.b, uint64(n)+1)
	case null:
		e.i32(-1)
	default:
		e.i32(int32(n))
	}
}

// noTags ends a struct of a flexible version.
func (e *fetchFrame) noTags() {
	if e.flexible {
		e.b = append(e.b, 0)
	}
}

// pieces returns the frame's buffers in order.
func (e *fetchFrame) pieces() net.Buffers {
	frame := make(net.Buffers, 0, 2*len(e.splices)+1)
	from := 0
	for _, a := range e.splices {
		frame = append(frame, e.b[from:a.at], a.records)
		from = a.at
	}
	return append(frame, e.b[from:])
}
