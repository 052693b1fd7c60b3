package operator

import (
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// TombstoneSelector is an operator that chooses the ports of tombstones on their way to a sink with `forward`.
// Behind any other operator they take every port, with nulls in the columns that it computes.
type TombstoneSelector interface {
	// SelectTombstones emits each row of b to every port that an earlier record of its key may have taken.
	// The emitted batch has the port's columns.
	SelectTombstones(b *columnar.Batch, emit func(port string, b *columnar.Batch) error) error
}

// TombstoneLacks reports whether one of the columns is null in a tombstone's row. An expression that reads them then says
// nothing about the earlier records of its key.
func TombstoneLacks(b *columnar.Batch, row int32, columns []string) bool {
	return slices.ContainsFunc(columns, func(name string) bool { return b.Cols[b.Schema.Index(name)].IsNull(int(row)) })
}
