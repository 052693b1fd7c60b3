package soak

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// mark is an offset that somebody was told: that it is at least so much was known
// from End on, and it was looked up after Begin. Bound alone says something and asks
// nothing; revocable is the reverse.
type mark struct {
	begin, end       time.Duration
	at               int64
	who              string
	bound, revocable bool
}

// rising reports marks that are lower than another that ended before they began.
func rising(marks []mark, each func(low, before mark)) {
	byEnd := slices.Clone(marks)
	slices.SortFunc(byEnd, func(a, b mark) int { return cmp.Compare(a.end, b.end) })
	slices.SortFunc(marks, func(a, b mark) int { return cmp.Compare(a.begin, b.begin) })
	highest := mark{at: -1}
	i := 0
	for _, m := range marks {
		for ; i < len(byEnd) && byEnd[i].end < m.begin; i++ {
			if byEnd[i].at > highest.at && !byEnd[i].revocable {
				highest = byEnd[i]
			}
		}
		if !m.bound && m.at < highest.at {
			each(m, highest)
		}
	}
}

// marks: what the node says of a log's offsets never goes back; what is acknowledged
// is below the high watermark; a log begins where somebody asked for.
//
// Across the leader epochs of a cluster there are two exceptions, both as in Kafka. A deposed
// leader answers with its old offsets until it learns of its successor. And a log start offset
// binds later leaders only once DeleteRecords has acknowledged it.
func (c *checker) marks(l *logFacts) {
	const start, high, stable = "log start", "high watermark", "last stable offset"
	type series struct {
		what  string
		epoch int32
	}
	within, across := map[series][]mark{}, map[string][]mark{}
	for _, e := range l.scans {
		for _, m := range e.Scan.Marks {
			for what, at := range map[string]int64{start: m.Start, high: m.High, stable: m.LSO} {
				if at < 0 {
					continue
				}
				told := mark{begin: m.Begin, end: m.End, at: at, who: e.Who}
				within[series{what, m.Epoch}] = append(within[series{what, m.Epoch}], told)
				told.bound = l.deposed(m.Epoch, m.End)
				told.revocable = what == start && l.deposed(m.Epoch, math.MaxInt64)
				across[what] = append(across[what], told)
			}
		}
	}
	c.unexplained(l, across[start])
	for _, e := range l.deletes {
		if e.Delete.Start >= 0 {
			across[start] = append(across[start], mark{begin: e.Begin, end: e.End, at: e.Delete.Start, who: e.Who})
		}
	}
	for _, e := range l.acks {
		across[high] = append(across[high], mark{begin: e.Begin, end: e.End, at: e.Append.Offset + 1, who: e.Who, bound: true})
	}
	check := func(what string, marks []mark) {
		rising(marks, func(low, before mark) {
			c.faultf("backwards", "the %s of %v was %d for %s at %v, and had been %d for %s at %v", what, l.p, low.at, low.who, low.begin, before.at, before.who, before.end)
		})
	}
	for what, marks := range across {
		check(what, marks)
	}
	for s, marks := range within {
		if l.deposed(s.epoch, math.MaxInt64) { // otherwise no exception applied above
			check(s.what, marks)
		}
	}
	c.below(l, across[start])
}

// unexplained are starts of a log that only requests raise, and that none asked for.
func (c *checker) unexplained(l *logFacts, starts []mark) {
	if l.topic.Retained {
		return
	}
	for _, m := range starts {
		asked := int64(0)
		for _, e := range l.deletes {
			if e.Begin <= m.end {
				asked = max(asked, e.Delete.Before)
			}
		}
		if m.at > asked {
			c.faultf("start", "%v begins at %d for %s at %v, and nobody had asked for more than %d", l.p, m.at, m.who, m.end, asked)
		}
	}
}

// below: a reader sees nothing below a start that was known before it began.
func (c *checker) below(l *logFacts, starts []mark) {
	for _, e := range l.scans {
		if slices.ContainsFunc(e.Scan.Marks, func(m marks) bool { return l.deposed(m.Epoch, m.End) }) {
			continue
		}
		known := int64(0)
		for _, m := range starts {
			if m.end < e.Begin && !m.revocable {
				known = max(known, m.at)
			}
		}
		if len(e.Scan.Seen) > 0 && e.Scan.Seen[0].Offset < known {
			c.faultf("backwards", "%s, scan of %v from %v on saw %d, and the log began at %d before", e.Who, l.p, e.Begin, e.Scan.Seen[0].Offset, known)
		}
	}
}
