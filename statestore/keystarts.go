package statestore

import (
	"encoding/binary"
	"math"
)

// keyStarts recognizes new keys by their first eight bytes, where those are a time, as in corrected windows. Unlike a
// keyFilter it needs no memory for the keys of the past, and works after a restart.
//
// Once many misses in a row begin alike, the table looks for the next key that is only on disk. All keys before that one
// are new, until the next eviction.
type keyStarts struct {
	last    uint64 // the start of the latest misses
	repeats int
	free    map[int32][]startRange // by partition
}

// startRange is the starts from one up to that of the next key on disk. It is empty if that key has the same start.
type startRange struct{ from, until uint64 }

const (
	keyStartBytes = 8
	// startRepeats is how many misses pay for a look at the disk.
	startRepeats   = 16
	maxStartRanges = 32
)

// hasNewStart reports whether the disk cannot have the key of a miss.
func (t *Table) hasNewStart(m miss, keyBytes int) (bool, error) {
	if keyBytes < keyStartBytes {
		return false, nil
	}
	s := &t.starts
	if m.key0 != s.last {
		s.last, s.repeats = m.key0, 0
	}
	s.repeats++
	known := s.free[m.partition]
	for _, r := range known {
		if m.key0 == r.from || m.key0 > r.from && m.key0 < r.until {
			return m.key0 < r.until, nil
		}
	}
	if s.repeats < startRepeats || len(known) == maxStartRanges {
		return false, nil
	}
	found := startRange{from: m.key0, until: math.MaxUint64}
	err := t.eachAway(Span{Partition: m.partition, From: binary.BigEndian.AppendUint64(nil, m.key0)}, func(key, _ []byte) (bool, error) {
		found.until = makeProbe(m.partition, key, 0).key0
		return false, nil
	})
	if err != nil {
		return false, err
	}
	if s.free == nil {
		s.free = map[int32][]startRange{}
	}
	s.free[m.partition] = append(known, found)
	return m.key0 < found.until, nil
}
