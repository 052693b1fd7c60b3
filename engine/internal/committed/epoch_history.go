package committed

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"strconv"
)

// keptTerms is how many terms a History remembers, besides two for each shard. A checkpoint of an older term is
// discarded, which only costs a longer restore.
const keptTerms = 16

// History holds the last epoch that each recent term has committed. As in Raft, a term is the commits of one take-over.
//
// A log that was restored from a backup uses epoch numbers and offsets a second time. But it does so in a new term, since
// every take-over begins a term, and terms have random names. So a log has had a Commit if its history has that term with
// at least that epoch. A History is replaced, never changed.
type History map[string]uint64

// Commit names a committed epoch, and with it all that precedes it.
type Commit struct {
	Term  string
	Epoch uint64
}

// ParseCommit is the inverse of Commit.Bytes.
func ParseCommit(b []byte) (c Commit, ok bool) {
	if len(b) < 8 {
		return c, false
	}
	return Commit{string(b[8:]), binary.BigEndian.Uint64(b)}, true
}

// Bytes returns the epoch (8 bytes, big endian), followed by the term.
func (c Commit) Bytes() []byte { return append(binary.BigEndian.AppendUint64(nil, c.Epoch), c.Term...) }

func commitOf(attempt, epoch uint64) Commit { return Commit{strconv.FormatUint(attempt, 36), epoch} }

func newestFirst(a, b Commit) int {
	return cmp.Or(cmp.Compare(b.Epoch, a.Epoch), cmp.Compare(a.Term, b.Term))
}

// Has reports whether a commit is known to be part of the history.
func (h History) Has(c Commit) bool { return h[c.Term] >= c.Epoch }

// commits returns the last commit of each term, the newest first.
func (h History) commits() []Commit {
	all := make([]Commit, 0, len(h))
	for term, epoch := range h {
		all = append(all, Commit{term, epoch})
	}
	slices.SortFunc(all, newestFirst)
	return all
}

// last returns the newest commit, or the zero Commit.
func (h History) last() (c Commit) {
	for term, epoch := range h {
		if epoch > 0 && newestFirst(Commit{term, epoch}, c) < 0 {
			c = Commit{term, epoch}
		}
	}
	return c
}

// with returns h after a further commit of a pipeline with that many shards.
func (h History) with(c Commit, shards int) History {
	next := h.joined(History{c.Term: c.Epoch})
	if limit := keptTerms + 2*shards; len(next) > limit {
		for _, old := range next.commits()[limit:] {
			delete(next, old.Term)
		}
	}
	return next
}

// joined returns a history with the commits of both.
func (h History) joined(other History) History {
	all := merged(h, nil)
	for term, epoch := range other {
		all[term] = max(all[term], epoch)
	}
	return all
}

// after returns the terms that have committed since an epoch.
func (h History) after(epoch uint64) History {
	since := maps.Clone(h)
	maps.DeleteFunc(since, func(_ string, last uint64) bool { return last <= epoch })
	return since
}

// History returns the commits up to this epoch. Of the commits since the layout began, a shard knows only its own.
func (c *Epoch) History() History { return c.history }

// LastCommit returns the last commit that can have changed a state partition.
func (c *Epoch) LastCommit(partition int32) Commit {
	if int(partition) < len(c.lastCommits) {
		return c.lastCommits[partition]
	}
	return c.History().last()
}

// shardCount returns the number of shards in the last layout, even if that layout has ended. It is 0 without a layout.
func (c *Epoch) shardCount() int {
	if c.Layout == nil {
		return 0
	}
	return c.Layout.Shards
}
