package soak

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// tap is a share consumer's connection, which records its fetches and acknowledgements. The client's own API
// would not do: it fetches ahead, retries, and names neither the node nor the offsets of an acknowledgement.
type tap struct {
	net.Conn
	run       *run
	who, node string

	mu       sync.Mutex
	received []byte               // the start of a response
	pending  map[int32]*shareCall // by correlation ID
	fetched  map[partition]bool   // a share session names each partition only once
}

// shareCall is a request, and what is known so far of its outcome.
type shareCall struct {
	begin time.Duration
	req   kmsg.Request
	of    map[partition]*shared
}

// tapped returns a dialer of taps, which close when alive ends.
func (a *actor) tapped(alive context.Context) dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := a.dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		t := &tap{Conn: conn, run: a.run, who: a.name, node: addr, pending: map[int32]*shareCall{}, fetched: map[partition]bool{}}
		a.clients.Go(func() {
			<-alive.Done()
			_ = t.Close()
		})
		return t, nil
	}
}

// Write relies on franz-go writing one whole request at a time.
func (t *tap) Write(frame []byte) (int, error) {
	r := kbin.Reader{Src: frame[4:]}
	if key := kmsg.Key(r.Int16()); key == kmsg.ShareFetch || key == kmsg.ShareAcknowledge {
		req := key.Request()
		req.SetVersion(r.Int16())
		id, _ := r.Int32(), r.NullableString()
		t.decode(req, &r)
		t.requested(id, req)
	}
	return t.Conn.Write(frame)
}

func (t *tap) Read(b []byte) (int, error) {
	n, err := t.Conn.Read(b)
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.received = append(t.received, b[:n]...); len(t.received) >= 4; {
		end := 4 + int(binary.BigEndian.Uint32(t.received))
		if len(t.received) < end {
			break
		}
		r := kbin.Reader{Src: t.received[4:end]}
		if id := r.Int32(); t.pending[id] != nil {
			resp := t.pending[id].req.ResponseKind()
			t.decode(resp, &r)
			t.answered(t.pending[id], resp)
			t.record(id)
		}
		t.received = t.received[end:]
	}
	return n, err
}

// Close records the requests that got no answer.
func (t *tap) Close() error {
	err := t.Conn.Close()
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, call := range t.pending {
		if _, ok := call.req.(*kmsg.ShareFetchRequest); ok {
			for p := range t.fetched {
				call.in(p).Unanswered = true
			}
		}
		t.record(id)
	}
	return err
}

func (t *tap) decode(into interface{ ReadFrom([]byte) error }, r *kbin.Reader) {
	kmsg.SkipTags(r)
	if err := into.ReadFrom(r.Src); err != nil {
		t.run.h.add(t.run.h.now(), event{Who: t.who, Alarm: fmt.Sprintf("decode %T: %v", into, err)})
	}
}

func (t *tap) requested(id int32, req kmsg.Request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	call := &shareCall{t.run.h.now(), req, map[partition]*shared{}}
	t.pending[id] = call
	switch req := req.(type) {
	case *kmsg.ShareFetchRequest:
		for _, rt := range req.Topics {
			for _, rp := range rt.Partitions {
				p := t.partition(rt.TopicID, rp.Partition)
				t.fetched[p] = true
				for _, b := range rp.AcknowledgementBatches {
					call.in(p).acknowledge(b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
				}
			}
		}
	case *kmsg.ShareAcknowledgeRequest:
		for _, rt := range req.Topics {
			for _, rp := range rt.Partitions {
				for _, b := range rp.AcknowledgementBatches {
					call.in(t.partition(rt.TopicID, rp.Partition)).acknowledge(b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
				}
			}
		}
	}
}

func (t *tap) answered(call *shareCall, resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.ShareFetchResponse:
		call.fail(resp.ErrorCode)
		for _, rt := range resp.Topics {
			for _, rp := range rt.Partitions {
				s := call.in(t.partition(rt.TopicID, rp.Partition))
				s.Outcome = ackOutcome(cmp.Or(resp.ErrorCode, rp.AcknowledgeErrorCode))
				for _, r := range rp.AcquiredRecords {
					s.Acquired = append(s.Acquired, span{r.FirstOffset, r.LastOffset + 1})
				}
			}
		}
	case *kmsg.ShareAcknowledgeResponse:
		call.fail(resp.ErrorCode)
		for _, rt := range resp.Topics {
			for _, rp := range rt.Partitions {
				call.in(t.partition(rt.TopicID, rp.Partition)).Outcome = ackOutcome(cmp.Or(resp.ErrorCode, rp.ErrorCode))
			}
		}
	}
}

// record moves a call to the history.
func (t *tap) record(id int32) {
	call := t.pending[id]
	delete(t.pending, id)
	for _, s := range call.of {
		if s.Node = t.node; s.Unanswered || len(s.Acks)+len(s.Acquired) > 0 {
			t.run.h.add(call.begin, event{Who: t.who, Share: s})
		}
	}
}

func (t *tap) partition(topicID [16]byte, index int32) partition {
	return partition{t.run.topicNames[topicID], index}
}

func (c *shareCall) in(p partition) *shared {
	if c.of[p] == nil {
		c.of[p] = &shared{In: p, Outcome: isUnknown}
	}
	return c.of[p]
}

// fail applies the error of a whole response, if it has one.
func (c *shareCall) fail(code int16) {
	if code != 0 {
		for _, s := range c.of {
			s.Outcome = ackOutcome(code)
		}
	}
}

// acknowledge adds a range, which has either one type or one for each offset.
func (s *shared) acknowledge(first, last int64, types []int8) {
	for at := first; at <= last; at++ {
		s.Acks = append(s.Acks, ack{at, kgo.AckStatus(types[int(at-first)%len(types)])})
	}
}

func ackOutcome(code int16) outcome {
	switch code {
	case 0:
		return isCommitted
	case kerr.InvalidRecordState.Code, kerr.ShareSessionNotFound.Code, kerr.InvalidShareSessionEpoch.Code:
		return isAborted
	}
	return isUnknown
}
