package journal

import "maps"

// Completed returns the last round for which Complete was called.
func (j *Journal) Completed() uint64 { return j.done.Load() }

// Due returns the round below which the caller should sync segments now, to free files.
func (j *Journal) Due() uint64 { return j.due.Load() }

// Needed returns the oldest round that any log still needs.
func (j *Journal) Needed() uint64 { return j.needed.Load() }

// Hold keeps round and all later rounds on behalf of a log until Release.
func (j *Journal) Hold(id Key, round uint64) {
	j.mu.Lock()
	j.held[id] = round
	j.mu.Unlock()
}

// Release ends a log's Hold, if it has one.
func (j *Journal) Release(id Key) {
	j.mu.Lock()
	_, held := j.held[id]
	delete(j.held, id)
	j.mu.Unlock()
	if held {
		j.o.Wake()
	}
}

// Advance declares that only held logs need rounds below round, and reports whether
// Needed rose. Needed never decreases: earlier rounds may already be overwritten, and a
// log held since then had nothing in them. Calls must not overlap.
func (j *Journal) Advance(round uint64) bool {
	j.mu.Lock()
	for held := range maps.Values(j.held) {
		round = min(round, held)
	}
	j.mu.Unlock()
	return j.needed.Swap(max(round, j.Needed())) < round
}
