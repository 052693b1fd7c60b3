package queries

import (
	"sync"
	"time"
)

// maxKeptBytes bounds the answers that are kept for later requests.
const maxKeptBytes = 16 << 20

// runs lets equal queries find each other. It is safe for concurrent use.
//
//  1. A run ends when its last request leaves, whichever has started it.
//  2. A run that has ended can be joined only if its answer is in memory, and until maxAge.
//  3. No request waits behind the other queries of another user, unless it would behind its own.
type runs struct {
	mu          sync.Mutex
	newest      map[string]*run // by key
	keptBytes   int64
	unsentBytes int64
}

// join returns the newest run with the key of own, unless that is passed, and otherwise own, which the caller must
// then execute and finish. The caller must leave either.
func (s *runs) join(own, passed *run) *run {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.newest[own.key]
	if r == nil || r == passed || r.behind && !own.behind && r.user != own.user && !r.hasSlot.Load() {
		r = own
	}
	if r.key != "" {
		s.newest[r.key] = r
	}
	r.requests++
	return r
}

// finish hands a run's result to its requests, and keeps it for later ones if it can.
func (s *runs) finish(r *run) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(r.done)
	bytes := r.size + int64(len(r.key))
	if s.newest[r.key] != r || r.err != nil || r.dir != nil || s.keptBytes+bytes > maxKeptBytes {
		s.forget(r)
		return
	}
	s.keptBytes += bytes
	time.AfterFunc(maxAge-time.Since(r.began), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.keptBytes -= bytes
		s.forget(r)
	})
}

// leave undoes join. For a run's last request, it returns once its child and its files are gone.
func (s *runs) leave(r *run) {
	s.mu.Lock()
	r.requests--
	last := r.requests == 0
	select {
	case <-r.done:
	default:
		if last {
			s.forget(r)
		}
	}
	s.mu.Unlock()
	if !last {
		return
	}
	r.cancel()
	<-r.done
	if r.dir != nil {
		r.dir.Remove()
	}
}

// beginDownload reports whether the answers that are being sent stay within a limit, each counted once.
// If so, the caller must call endDownload.
func (s *runs) beginDownload(r *run, limitBytes int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.downloads == 0 {
		if s.unsentBytes+r.size > limitBytes {
			return false
		}
		s.unsentBytes += r.size
	}
	r.downloads++
	return true
}

func (s *runs) endDownload(r *run) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.downloads--
	if r.downloads == 0 {
		s.unsentBytes -= r.size
	}
}

// forget keeps further requests from joining a run. It needs mu.
func (s *runs) forget(r *run) {
	if s.newest[r.key] == r {
		delete(s.newest, r.key)
	}
}
