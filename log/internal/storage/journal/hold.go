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

// Release ends hold: the directory is gone. Without a hold it does nothing.
func (j *Journal) Release(id Key) {
	j.mu.Lock()
	_, held := j.held[id]
	delete(j.held, id)
	j.mu.Unlock()
	if held {
		j.o.Wake()
	}
}

// Advance is the oldest of some rounds and of those that are held. It does not go below
// what counts as needed already: a round that a synced record has named as old may be
// overwritten, and a log that is held now had nothing in it.
func (j *Journal) Advance(round uint64) bool {
	j.mu.Lock()
	for held := range maps.Values(j.held) {
		round = min(round, held)
	}
	j.mu.Unlock()
	return j.needed.Swap(max(round, j.Needed())) < round
}
