package transport

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/replication"
)

// noticeDelay is how long a new high watermark waits for records to carry it. Sending each
// at once would add a third message to every round.
const noticeDelay = 10 * time.Millisecond

// Source is a partition on its leader. Only Answer may block.
type Source interface {
	// Fetched takes a fetch, or returns false to refuse it. From then on the Source calls
	// s.Notify whenever an answer is due.
	Fetched(s *Subscription, f replication.Fetch) bool
	// Answer returns the answer if one is due with this urgency, and about maxBytes of
	// batches in a Buffer of frame.
	Answer(s *Subscription, u replication.Urgency, frame *Frame, maxBytes int) (a replication.Answer, batches []byte, ok bool)
	// Unsubscribe reports that s has ended.
	Unsubscribe(s *Subscription)
	// Produced returns a counter of the bytes appended.
	Produced() int64
}

// Subscription connects a Source to one of its followers.
type Subscription struct {
	session *session
	key     Key
	source  Source
	queued  [replication.Now + 1]atomic.Bool // by urgency
	// exempted is how much of source.Produced has been sent free of the throttle.
	exempted atomic.Int64
}

// Node returns the follower's node.
func (s *Subscription) Node() int32 { return s.session.conn.Node() }

// Notify schedules a call of Source.Answer. It does not block.
func (s *Subscription) Notify(u replication.Urgency) {
	if u != replication.Idle && !s.queued[u].Swap(true) {
		s.session.due[u].Put(s)
	}
}

// session serves one follower node.
type session struct {
	t             *Transport
	conn          *peer.Conn
	due           [replication.Now + 1]*mailbox.Mailbox[*Subscription] // by urgency
	subscriptions map[Key]*Subscription                                // owned by receive
	unsubscribed  chan struct{}                                        // closed when receive returns
	paired        bool                                                 // it has its second connection; guarded by t.mu
}

func newSession(t *Transport, conn *peer.Conn) *session {
	s := &session{t: t, conn: conn, subscriptions: map[Key]*Subscription{}, unsubscribed: make(chan struct{})}
	for u := range s.due {
		s.due[u] = mailbox.New[*Subscription]()
	}
	return s
}

// receive passes fetches to their partitions until the connection ends. It never waits for a disk.
func (s *session) receive() error {
	defer func() {
		for key := range s.subscriptions {
			s.unsubscribe(key)
		}
		close(s.unsubscribed)
	}()
	err := s.conn.WriteFrame() // the follower may now open its second connection
	var buf []byte
	var refusals Frame
	for err == nil {
		buf, err = s.conn.ReadFrame(reuse(buf))
		for d := decoder(buf); len(d) > 0; {
			key, f, err := d.fetch()
			if err != nil {
				return err
			}
			if !s.fetched(key, f) {
				refusals.add(&answer{key: key, Answer: f.Refusal()})
			}
		}
		flush(s.conn, &refusals)
	}
	return err
}

// fetched passes on one fetch, and returns false if it needs a refusal.
func (s *session) fetched(key Key, f replication.Fetch) bool {
	source, sub := s.t.o.Source(key), s.subscriptions[key]
	if source != nil && (sub == nil || sub.source != source) {
		sub = &Subscription{session: s, key: key, source: source}
		sub.exempted.Store(source.Produced())
		s.subscriptions[key] = sub
	}
	if source != nil && source.Fetched(sub, f) && !f.Leave {
		return true
	}
	s.unsubscribe(key)
	return f.Leave
}

func (s *session) unsubscribe(key Key) {
	if sub := s.subscriptions[key]; sub != nil {
		delete(s.subscriptions, key)
		sub.source.Unsubscribe(sub)
	}
}

// sendInSync sends the answers that are not throttled, until the connection ends.
func (s *session) sendInSync() {
	var frame Frame
	send := func(u replication.Urgency) {
		for _, sub := range s.due[u].Take() {
			s.answer(sub, u, &frame, maxReadBytes)
			if len(frame.bytes) >= fullFrameBytes {
				flush(s.conn, &frame)
			}
		}
		flush(s.conn, &frame)
	}
	delay := time.NewTimer(noticeDelay)
	defer delay.Stop()
	var notices <-chan struct{} // nil while delay runs
	for {
		select {
		case <-s.due[replication.Now].Ready():
			send(replication.Now)
		case <-notices:
			notices = nil
			delay.Reset(noticeDelay)
		case <-delay.C:
			notices = s.due[replication.Soon].Ready()
			send(replication.Soon)
		case <-s.conn.Done():
			return
		}
	}
}

// sendThrottled answers each grant on conn with one frame. Partitions take turns.
func (s *session) sendThrottled(conn *peer.Conn) error {
	var frame Frame
	var turn []*Subscription
	for {
		grant, err := conn.ReadFrame(nil)
		if err != nil {
			return err
		}
		if len(grant) != grantBytes {
			return errMalformed
		}
		granted := max(int((*decoder)(&grant).int32()), 1)
		for len(frame.bytes) == 0 {
			if len(turn) == 0 {
				turn = s.due[replication.Throttled].Wait(conn.Done())
			}
			limit := min(granted, s.t.sending.wait(conn.Done()))
			if len(turn) == 0 || limit == 0 {
				return nil
			}
			for ; len(turn) > 0 && len(frame.bytes) < limit; turn = turn[1:] {
				s.answer(turn[0], replication.Throttled, &frame, limit-len(frame.bytes))
			}
		}
		flush(conn, &frame)
	}
}

// answer adds a partition's answer to frame, if it is still due.
func (s *session) answer(sub *Subscription, u replication.Urgency, frame *Frame, maxBytes int) {
	sub.queued[u].Store(false)
	produced := sub.source.Produced()
	free := int(min(max(produced-sub.exempted.Load(), 0), maxReadBytes))
	a, batches, ok := sub.source.Answer(sub, u, frame, min(maxBytes+free, maxReadBytes))
	if !ok {
		return
	}
	throttled := 0
	if u == replication.Throttled {
		throttled = max(len(batches)-free, 0)
		sub.exempted.Add(int64(len(batches) - throttled))
		s.t.sending.charge(throttled)
	} else {
		sub.exempted.Store(produced)
	}
	frame.add(&answer{a, sub.key, int32(throttled), batches})
	s.t.bytesOut.Add(int64(len(batches)))
}

// flush sends a frame unless it is empty. A failed write closes conn, which its loops notice.
func flush(conn *peer.Conn, frame *Frame) {
	if len(frame.bytes) > 0 {
		_ = conn.WriteFrame(frame.bytes)
		frame.bytes = reuse(frame.bytes)
	}
}
