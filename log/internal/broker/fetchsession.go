package broker

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
)

// fetchSessions caches incremental fetch sessions (KIP-227). It is safe for concurrent use.
//
// Without a session, every Fetch and response lists all of a consumer's partitions, which
// for a thousand mostly idle ones costs more than the records. With one, the broker
// remembers the partitions, and both sides send only changes.
//
//  1. A session belongs to the principal that opened it and serves one request at a time;
//     two would disagree on what the client has seen.
//  2. Every request increments the epoch. A client with the wrong epoch has missed a
//     response, gets an error and restarts with a full Fetch.
//  3. A session is only a cache: every request checks ACLs and leadership, and a client can
//     lose its session at any time.
//  4. Sessions and their partitions are bounded. A full cache evicts long-unused sessions;
//     failing that, the client gets none and sends full requests.
type fetchSessions struct {
	mu         sync.Mutex
	byID       map[int32]*fetchSession // guarded by mu
	partitions int                     // guarded by mu; total over all sessions
}

// The session count and eviction age are Kafka's
// (max.incremental.fetch.session.cache.slots, min.incremental.fetch.session.eviction.ms). A
// cached partition takes about 250 bytes plus its topic's name, so sessions reject overlong
// names.
const (
	maxFetchSessions     = 1000
	maxSessionPartitions = 100_000
	sessionEvictionAge   = 2 * time.Minute
)

// sessionResponseBytes is the memory that each cached partition needs during a request.
const sessionResponseBytes = 512

// fetchSession is one session.
type fetchSession struct {
	id    int32
	owner string // the principal
	byID  bool   // topics are named by id

	// Guarded by fetchSessions.mu.
	epoch int32 // of the next request
	used  time.Time
	busy  bool // a request in flight owns the fields below

	parts []*sessionPartition // in the order in which they are read
	index map[sessionKey]*sessionPartition
}

type sessionKey struct {
	topic     string   // "" in a session that names topics by id
	id        [16]byte // else 0
	partition int32
}

// sessionPartition holds a partition's fetch parameters and the offsets last sent for it.
type sessionPartition struct {
	key                 sessionKey
	want                kmsg.FetchRequestTopicPartition
	high, stable, start int64
	hadRecords          bool // in the last response
}

// begin acquires the request's session, if any, and expands req to all its partitions. The
// caller must pass the session to either finish or abandon.
func (s *fetchSessions) begin(c *call, req *kmsg.FetchRequest) (*fetchSession, *kerr.Error) {
	if req.Version < 7 || req.SessionID == 0 && isFull(req) {
		return nil, nil
	}
	fs, err := s.acquire(c.Caller.Principal, req)
	if fs == nil || err != nil {
		return nil, err
	}
	before := len(fs.parts)
	validNames := fs.update(req)
	fits := s.resize(len(fs.parts)-before) && validNames
	// Waiting while holding a reservation could deadlock. On failure the client falls back
	// to a full Fetch, which reserves everything at once.
	l, reserved := c.server.DecodeMemory.TryReserve(int64(len(fs.parts))*sessionResponseBytes, 0)
	if !fits || !reserved {
		l.Release()
		s.abandon(fs)
		return nil, kerr.FetchSessionIDNotFound
	}
	c.Hold(l)
	req.Topics = fs.topics()
	if len(fs.parts) == 0 {
		s.abandon(fs)
		return nil, nil
	}
	return fs, nil
}

// acquire marks the request's session busy and returns it. A full request closes it
// instead.
func (s *fetchSessions) acquire(owner string, req *kmsg.FetchRequest) (*fetchSession, *kerr.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fs := s.byID[req.SessionID]
	if fs != nil && fs.owner != owner {
		fs = nil
	}
	switch {
	case isFull(req): // closes the session; epoch 0 may open another
		switch {
		case fs == nil:
		case fs.busy: // probably held for a connection that was lost
			delete(s.byID, fs.id)
		default:
			s.remove(fs)
		}
		return nil, nil
	case fs == nil:
		return nil, kerr.FetchSessionIDNotFound
	case fs.busy || fs.epoch != req.SessionEpoch:
		return nil, kerr.InvalidFetchSessionEpoch
	case fs.byID != (req.Version >= 13):
		return nil, kerr.FetchSessionTopicIDError
	}
	fs.busy = true
	fs.epoch = nextSessionEpoch(fs.epoch)
	fs.used = time.Now()
	return fs, nil
}

// isFull reports whether req is a full Fetch, with a new session (0) or without one (-1).
func isFull(req *kmsg.FetchRequest) bool { return req.SessionEpoch == 0 || req.SessionEpoch == -1 }

func nextSessionEpoch(epoch int32) int32 {
	if epoch == math.MaxInt32 {
		return 1
	}
	return epoch + 1
}

// resize adjusts the partition count and reports whether it is within the limit.
func (s *fetchSessions) resize(more int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partitions += more
	return s.partitions <= maxSessionPartitions
}

// abandon closes the session, which may be nil, of a request that got no response. It must
// not follow finish: the next request may already own the session.
func (s *fetchSessions) abandon(fs *fetchSession) {
	if fs == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if fs.busy {
		s.remove(fs)
	}
}

// remove deletes a session, whose id may have been reused already. The caller holds mu.
func (s *fetchSessions) remove(fs *fetchSession) {
	if s.byID[fs.id] == fs {
		delete(s.byID, fs.id)
	}
	s.partitions -= len(fs.parts)
}

// finish drops unchanged partitions from resp and releases the session. If fs is nil and
// the client asked for a session, it opens one if the cache has space.
func (s *fetchSessions) finish(fs *fetchSession, owner string, req *kmsg.FetchRequest, resp *kmsg.FetchResponse) {
	if fs != nil {
		fs.dropUnchanged(resp)
		s.mu.Lock()
		defer s.mu.Unlock()
		fs.busy, fs.used = false, time.Now()
		if s.byID[fs.id] != fs { // closed in the meantime
			s.remove(fs)
			return
		}
		resp.SessionID = fs.id
		return
	}
	if req.Version < 7 || req.SessionEpoch != 0 || len(req.Topics) == 0 {
		return
	}
	fs = &fetchSession{owner: owner, byID: req.Version >= 13, epoch: 1, used: time.Now(), index: map[sessionKey]*sessionPartition{}}
	asked := 0
	for i := range req.Topics {
		asked += len(req.Topics[i].Partitions)
	}
	if validNames := fs.update(req); !validNames || len(fs.parts) != asked { // duplicate partitions
		return
	}
	fs.record(resp)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.admit(fs) {
		resp.SessionID = fs.id
	}
}

// admit caches a session under a new id, if there is space. The caller holds mu.
func (s *fetchSessions) admit(fs *fetchSession) bool {
	for len(s.byID) >= maxFetchSessions || s.partitions+len(fs.parts) > maxSessionPartitions {
		var oldest *fetchSession
		for _, other := range s.byID {
			if !other.busy && (oldest == nil || other.used.Before(oldest.used)) {
				oldest = other
			}
		}
		if oldest == nil || fs.used.Sub(oldest.used) < sessionEvictionAge {
			return false
		}
		s.remove(oldest)
	}
	for fs.id == 0 || s.byID[fs.id] != nil {
		fs.id = rand.Int32()
	}
	if s.byID == nil {
		s.byID = map[int32]*fetchSession{}
	}
	s.byID[fs.id] = fs
	s.partitions += len(fs.parts)
	return true
}

// update applies a request's changed and forgotten partitions to the session. It returns
// false if a topic name is too long to cache.
func (fs *fetchSession) update(req *kmsg.FetchRequest) (validNames bool) {
	validNames = true
	for i := range req.Topics {
		t := &req.Topics[i]
		validNames = validNames && len(t.Topic) <= topicname.MaxLength
		for j := range t.Partitions {
			want := t.Partitions[j]
			want.UnknownTags = kmsg.Tags{} // they refer to the frame
			k := fs.key(t.Topic, t.TopicID, want.Partition)
			p := fs.index[k]
			if p == nil {
				p = &sessionPartition{key: k, high: -1, stable: -1, start: -1}
				fs.index[k] = p
				fs.parts = append(fs.parts, p)
			}
			p.want = want
		}
	}
	forgotten := false
	for i := range req.ForgottenTopics {
		t := &req.ForgottenTopics[i]
		for _, partition := range t.Partitions {
			k := fs.key(t.Topic, t.TopicID, partition)
			forgotten = forgotten || fs.index[k] != nil
			delete(fs.index, k)
		}
	}
	if forgotten {
		fs.parts = slices.DeleteFunc(slices.Clone(fs.parts), func(p *sessionPartition) bool { return fs.index[p.key] != p })
	}
	return validNames
}

func (fs *fetchSession) key(topic string, id [16]byte, partition int32) sessionKey {
	if fs.byID {
		return sessionKey{id: id, partition: partition}
	}
	return sessionKey{topic: topic, partition: partition}
}

// sort moves the partitions that satisfy first to the front, keeping the order otherwise.
func (fs *fetchSession) sort(first func(*sessionPartition) bool) {
	parts := make([]*sessionPartition, 0, len(fs.parts))
	for _, p := range fs.parts {
		if first(p) {
			parts = append(parts, p)
		}
	}
	for _, p := range fs.parts {
		if !first(p) {
			parts = append(parts, p)
		}
	}
	fs.parts = parts
}

// topics returns the session's partitions as a full request would list them.
func (fs *fetchSession) topics() []kmsg.FetchRequestTopic {
	topics := []kmsg.FetchRequestTopic{}
	wants := make([]kmsg.FetchRequestTopicPartition, len(fs.parts))
	for i, p := range fs.parts {
		wants[i] = p.want
		if n := len(topics); n == 0 || topics[n-1].Topic != p.key.topic || topics[n-1].TopicID != p.key.id {
			t := kmsg.NewFetchRequestTopic()
			t.Topic = p.key.topic
			t.TopicID = p.key.id
			t.Partitions = wants[i:i]
			topics = append(topics, t)
		}
		t := &topics[len(topics)-1]
		t.Partitions = t.Partitions[:len(t.Partitions)+1]
	}
	return topics
}

// dropUnchanged makes a full response, which is in session order, incremental.
func (fs *fetchSession) dropUnchanged(resp *kmsg.FetchResponse) {
	changed := fs.record(resp)
	topics, i := resp.Topics[:0], 0
	for _, t := range resp.Topics {
		kept := t.Partitions[:0]
		for _, p := range t.Partitions {
			if changed[i] {
				kept = append(kept, p)
			}
			i++
		}
		t.Partitions = kept
		if len(kept) > 0 {
			topics = append(topics, t)
		}
	}
	resp.Topics = topics
}

// record remembers a full response and reports which partitions changed. Those that
// returned records move to the end, so that no partition starves when responses are full.
func (fs *fetchSession) record(resp *kmsg.FetchResponse) (changed []bool) {
	changed = make([]bool, 0, len(fs.parts))
	had := false
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			p := fs.parts[len(changed)]
			changed = append(changed, p.record(&resp.Topics[i].Partitions[j]))
			had = had || p.hadRecords
		}
	}
	if had {
		fs.sort(func(p *sessionPartition) bool { return !p.hadRecords })
	}
	return changed
}

// record remembers r and reports whether it must be sent. Errors always are.
func (p *sessionPartition) record(r *kmsg.FetchResponseTopicPartition) bool {
	p.hadRecords = len(r.RecordBatches) > 0
	changed := p.hadRecords || r.ErrorCode != 0 || r.DivergingEpoch.Epoch != -1 || r.DivergingEpoch.EndOffset != -1 ||
		r.PreferredReadReplica >= 0 || r.HighWatermark != p.high || r.LastStableOffset != p.stable || r.LogStartOffset != p.start
	p.high = r.HighWatermark
	p.stable = r.LastStableOffset
	p.start = r.LogStartOffset
	return changed
}
