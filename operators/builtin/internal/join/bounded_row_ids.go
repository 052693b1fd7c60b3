package join

import (
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
)

// scanIDs gives the rows of a stream the IDs that rowIDs would give them. It serves one scan of a boundedJoin, and
// keeps the assigned IDs in memory.
type scanIDs struct {
	taken    map[scanID]uint32 // for a hash, how many numbers after it are taken too
	on, rows table.Encoded
}

// scanID is a row's ID, with the hash of its `on` values.
type scanID struct{ on, id uint64 }

// identify fills the last column of r with the rows' IDs. r must hold all other columns.
func (s *scanIDs) identify(r *columnRows) {
	if s.taken == nil {
		s.taken = map[scanID]uint32{}
	}
	b := r.batch()
	s.on.Of(b, r.on)
	s.rows.Of(b, r.held)
	for i := range int32(r.rows) {
		hash := scanID{columnar.HashKey(s.on.Key(i)), table.RowHash(s.rows.Key(i))}
		free := hash
		for _, taken := s.taken[free]; taken; _, taken = s.taken[free] {
			s.taken[hash]++
			free.id = hash.id + uint64(s.taken[hash])
		}
		s.taken[free] = 0
		r.cols[len(r.cols)-1].AppendInt64(int64(free.id))
	}
}
