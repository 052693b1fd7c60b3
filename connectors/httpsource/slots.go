package httpsource

import (
	"container/list"
	"net/http"
	"sync"
	"time"
)

// slots bounds the requests whose bodies are in memory. Anyone can begin a signed request and never finish it, so a new
// request takes the slot of the oldest one whose sender is still unknown.
type slots struct {
	mu      sync.Mutex
	free    int
	unknown list.List // of *slot, oldest first
}

// slot belongs to one request.
type slot struct {
	of *slots
	w  http.ResponseWriter

	// These are guarded by of.mu.
	place   *list.Element // in unknown, until keep removes it
	evicted bool
}

// take returns nil if all slots are kept.
func (s *slots) take(w http.ResponseWriter) *slot {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.free > 0:
		s.free--
	case s.unknown.Len() > 0:
		oldest := s.unknown.Remove(s.unknown.Front()).(*slot)
		oldest.evicted = true
		_ = http.NewResponseController(oldest.w).SetReadDeadline(time.Now()) // its connection may be closed already
	default:
		return nil
	}
	taken := &slot{of: s, w: w}
	taken.place = s.unknown.PushBack(taken)
	return taken
}

// keep protects the slot from eviction, and reports whether the request still has it.
func (s *slot) keep() bool {
	s.of.mu.Lock()
	defer s.of.mu.Unlock()
	s.of.unknown.Remove(s.place)
	return !s.evicted
}

func (s *slot) release() {
	if s.keep() {
		s.of.mu.Lock()
		defer s.of.mu.Unlock()
		s.of.free++
	}
}
