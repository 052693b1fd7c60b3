package tier

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
)

// Chain is the committed objects of a partition. It is immutable, and stays true below its End,
// because later commits only add objects or raise the start.
//
// A listing also has orphans, whose upload was never committed. No leader continues an orphan, so an
// object with a successor was committed: by this cluster, or by another that shares a backup with it.
type Chain struct {
	// State is the one from which the chain was followed.
	State *meta.TierState
	// Links cover the offsets from State.Start to State.End in order.
	Links []Link
	// Forked means that committed objects overlap, or lie beyond State.End. Unless State is older
	// than the listing, that proves a second history.
	Forked bool

	overlaps bool // the first of those causes
}

// Link is an object of a Chain.
type Link struct {
	Object
	// Missing means that the listing lacks it. Only its ID and To are then known, and From is
	// where the readable objects before it end.
	Missing bool
}

// NewChain follows the chain through a listing that is no older than s. It sorts listed.
func NewChain(s *meta.TierState, listed []Object) *Chain {
	slices.SortFunc(listed, func(a, b Object) int { return cmp.Or(cmp.Compare(a.To, b.To), cmp.Compare(a.ID, b.ID)) })
	byID, committed := make(map[uint64]Object, len(listed)), map[uint64]bool{s.Last: true}
	for _, o := range listed {
		byID[o.ID], committed[o.Previous] = o, true
	}
	overlap, end := false, int64(-1)
	for _, o := range slices.Compact(slices.Clone(listed)) {
		if committed[o.ID] {
			overlap, end = overlap || o.From < end, o.To
		}
	}
	c := &Chain{State: s, Forked: overlap || end > s.End, overlaps: overlap}
	for id, to := s.Last, s.End; to > s.Start; {
		link := Link{Object: byID[id]}
		if link.To != to {
			var before Object
			if !overlap {
				before = lastBelow(listed, committed, to)
			}
			link = Link{Object{From: max(before.To, s.Start), To: to, ID: id, Previous: before.ID}, true}
		}
		c.Links = append(c.Links, link)
		id, to = link.Previous, link.From
	}
	slices.Reverse(c.Links)
	return c
}

// lastBelow returns the object at which a chain resumes below a missing one that ends at to, or the
// zero Object. That is the last committed one, or its successor if there is only one candidate.
func lastBelow(listed []Object, committed map[uint64]bool, to int64) (last Object) {
	below := listed[:sort.Search(len(listed), func(i int) bool { return listed[i].To >= to })]
	first := len(below)
	for first > 0 && !committed[below[first-1].ID] {
		first--
	}
	if first > 0 {
		last = below[first-1]
	}
	candidates := slices.DeleteFunc(slices.Clone(below[first:]), func(o Object) bool {
		return o.From < last.To || o.From == last.To && o.Previous != last.ID
	})
	if len(candidates) == 1 {
		return candidates[0]
	}
	return last
}

// extended returns the chain of the later state s for readers, given the objects from c's end on. It returns
// nil unless those continue c without a gap.
func (c *Chain) extended(s *meta.TierState, listed []Object) *Chain {
	rest := *s
	rest.Start = c.State.End
	tail := NewChain(&rest, listed)
	if _, broken := tail.firstMissing(rest.Start); broken || len(tail.Links) == 0 || tail.Links[0].Previous != c.State.Last {
		return nil
	}
	return &Chain{State: s, Links: slices.Concat(c.From(s.Start), tail.From(s.Start))}
}

// From returns the links that end above offset.
func (c *Chain) From(offset int64) []Link {
	return c.Links[sort.Search(len(c.Links), func(i int) bool { return c.Links[i].To > offset }):]
}

// Expire returns the start that retention gives a partition in state s, which may be newer than the
// chain, and the bytes below it. backlogBytes is the size of the records that are not uploaded yet.
func (c *Chain) Expire(s *meta.TierState, limits storage.Retention, now time.Time, backlogBytes int64) (start, expiredBytes int64) {
	links := c.From(s.Start)
	start, expiredBytes = s.Start, c.State.UploadedBytes
	for _, l := range links {
		expiredBytes -= l.Size
	}
	for _, l := range links {
		if l.Missing { // it goes with its successor
			continue
		}
		if !limits.Expires(now, l.NewestMs, s.UploadedBytes+backlogBytes-expiredBytes-l.Size) {
			break
		}
		start, expiredBytes = l.To, expiredBytes+l.Size
	}
	return start, expiredBytes
}

// firstMissing returns the first missing object that ends above offset.
func (c *Chain) firstMissing(offset int64) (Link, bool) {
	for _, l := range c.From(offset) {
		if l.Missing {
			return l, true
		}
	}
	return Link{}, false
}
