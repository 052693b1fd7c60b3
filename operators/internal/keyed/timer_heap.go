package keyed

import "github.com/millrace/millrace/statestore"

// listing is an item of the timer queue's heap: an entry of the open epoch, and the time at which to check it.
type listing struct {
	at   int64
	slot statestore.Slot
}

// listings is a min-heap by time. Package container/heap would allocate for each listing.
type listings []listing

// due reports whether a listing is at t or before.
func (h listings) due(t int64) bool { return len(h) > 0 && h[0].at <= t }

func (h *listings) push(l listing) {
	*h = append(*h, l)
	h.siftUp(len(*h)-1, l)
}

// pop moves the gap at the top down to a leaf, and fills it with the last listing, which is seldom early.
func (h *listings) pop() listing {
	s, gap := *h, 0
	first, n := s[0], len(s)-1
	for child := 1; child < n; child = 2*gap + 1 {
		if child+1 < n && s[child+1].at < s[child].at {
			child++
		}
		s[gap], gap = s[child], child
	}
	s.siftUp(gap, s[n])
	*h = s[:n]
	return first
}

// siftUp puts l into the gap at i, or as far above it as it belongs.
func (h listings) siftUp(i int, l listing) {
	for i > 0 && h[(i-1)/2].at > l.at {
		h[i], i = h[(i-1)/2], (i-1)/2
	}
	h[i] = l
}
