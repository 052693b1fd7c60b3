// Package skipping lets a query tell the reader of a file which groups of rows it need not read. The reader knows the
// range of some columns in a group, and the query knows its filters. The filters still see every row that is read.
package skipping

// Ranges describes a group of rows. If a column is known, its values lie from low to high, as a batch would hold
// them. It can also have nulls if that is set. The bounds need not occur.
type Ranges = func(column string) (low, high int64, nulls, known bool)

// Decider is the service of a source that returns true for a group to skip. Calls can overlap.
type Decider func(rows int64, ranges Ranges) bool

// Reader is a codec.FileReader that can skip groups.
type Reader interface {
	// SkipGroups must precede the first Read. Skipped rows keep their numbers, and do not count towards a Read's limit.
	// A group is not offered to skip if one of its values might not fit the declared type.
	SkipGroups(skip Decider) error
}

// Filter is an operator that drops rows by a condition.
type Filter interface {
	// Foresee reports whether some row of a group might pass, and whether one might fail.
	Foresee(Ranges) (mayPass, mayFail bool)
}
