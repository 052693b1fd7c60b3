package statestore

import (
	"errors"
	"fmt"
	"slices"
)

// A file's index takes 1.5 bytes for a key whose row takes a hundred, so indexes may displace rows until they
// hold half of the budget. Beyond that, tasks shed parts of them, and the cost of a read rises file by file:
//
//  1. Filters go first. A read in such a file costs a block, even if the key is absent.
//  2. If the lists of blocks alone are too large, they go too. Pebble then answers for such a file.
//
// The oldest files lose theirs first, because they have the most keys for the range that they cover.

// indexBytes is the memory of file indexes.
type indexBytes struct {
	blocks, filters int64
	shed            int64 // what the missing parts would take
}

func (x indexBytes) held() int64   { return x.blocks + x.filters }
func (x indexBytes) wanted() int64 { return x.held() + x.shed }

func (s *Store) indexUsage() (used indexBytes, most int64) {
	return s.budget.blocks.indexUsage(s.budget.limit.Load())
}

// loadIndex reads a file's index, and makes room for it.
func (d *directReader) loadIndex(s *Store, f *listedFile) error {
	index, err := readIndex(s, f)
	if errors.Is(err, errUndecided) {
		index = opaqueIndex()
	} else if err != nil {
		return err
	}
	f.setIndex(s, index, index.bytes())
	d.shedIndexes(s)
	return nil
}

// setIndex replaces the file's index, which may be nil, and its charge.
func (f *listedFile) setIndex(s *Store, index *fileIndex, size indexBytes) {
	if f.index != nil {
		s.budget.blocks.charge(-1, f.charged)
	}
	if index != nil {
		s.budget.blocks.charge(1, size)
	}
	f.index, f.charged = index, size
}

// shedIndexes frees parts of the task's indexes while the budget has too many.
func (d *directReader) shedIndexes(s *Store) {
	used, most := s.indexUsage()
	for _, f := range slices.Backward(d.byAge) {
		if used.held() <= most {
			return
		}
		if had := f.charged; had.filters > 0 {
			used.filters -= had.filters
			f.index.filter = fileFilter{}
			f.setIndex(s, f.index, indexBytes{blocks: had.blocks, shed: had.filters})
		}
	}
	for _, f := range slices.Backward(d.byAge) {
		if used.blocks <= most { // other tasks shed their filters when the epoch ends
			return
		}
		if had := f.charged; had.blocks > 0 {
			used.blocks -= had.blocks
			f.setIndex(s, opaqueIndex(), indexBytes{shed: had.wanted()})
		}
	}
}

// regainIndexes lets the next reads load what was shed, if all of it fits with room to spare.
func (d *directReader) regainIndexes(s *Store) {
	if used, most := s.indexUsage(); used.wanted() > most/2 {
		return
	}
	for _, f := range d.byAge {
		if f.charged.shed > 0 {
			f.setIndex(s, nil, indexBytes{})
		}
	}
}

func dropIndexes(s *Store, files map[uint64]*listedFile) {
	for _, f := range files {
		f.setIndex(s, nil, indexBytes{})
	}
}

// warnOfShedIndexes names a budget that has room for twice the keys. Indexes are loaded by the first read of each
// file, so it waits until an epoch has added few. It warns again only when the named budget has become too small.
func (d *directReader) warnOfShedIndexes(s *Store) {
	used, _ := s.indexUsage()
	loading := used.wanted() > d.wanted+d.wanted/8
	d.wanted = used.wanted()
	advised := s.budget.blocks.advised.Load()
	if used.shed == 0 || loading || 2*d.wanted <= advised {
		return
	}
	mib := 4*d.wanted>>20 + 1
	if !s.budget.blocks.advised.CompareAndSwap(advised, mib<<20) {
		return
	}
	s.health.logger.Warn(fmt.Sprintf("state: the filters of the keys on disk need more than half of the state memory, so reads get slower as the state grows; "+
		"raise options.state_memory to %dMiB, and --state-memory if that is lower", mib), "directory", s.dir)
}
