package exchange

import (
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// Stamps holds, for the rows that pass through a chain, their times on a changefeed's commit clock. A join by commit
// orders rows by these times; see operators.Plan.ByCommit.
type Stamps struct {
	ByRow []int64 // by the index of a row in its batch
	All   int64   // the stamp of every row, if ByRow is nil
}

var stampColumn = columnar.Column{Name: "= commit", Type: columnar.Type{Kind: columnar.Int64}}

// withStampColumn returns the schema in which a stream travels to a join by commit.
func withStampColumn(s *columnar.Schema) *columnar.Schema {
	stamp := stampColumn
	for s.Index(stamp.Name) >= 0 {
		stamp.Name += "'"
	}
	stamped, _ := columnar.NewSchema(append(slices.Clone(s.Columns), stamp)...) // the names differ
	return stamped
}

// stamp returns b with its stamps: as the event times of changes, or as the last column of a stream.
func (in *Input) stamp(b *columnar.Batch) *columnar.Batch {
	s, c := in.s, *b
	stamps := s.Stamps.ByRow
	if stamps == nil {
		s.times = s.times[:0]
		for range b.Rows {
			s.times = append(s.times, s.Stamps.All)
		}
		stamps = s.times
	}
	if in.changes {
		c.EventTime = stamps
	} else {
		c.Schema, c.Cols = in.schema, append(slices.Clip(b.Cols), columnar.Integers(stampColumn.Type, stamps))
	}
	return &c
}
