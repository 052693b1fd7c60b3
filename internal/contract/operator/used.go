package operator

// ColumnUser is an operator that stores whole rows, and so declares no Columns in its plan, although its results depend
// only on some, and on those that it passes through.
type ColumnUser interface {
	// Used returns those of an input, apart from the key that partitions it.
	Used(input int) []string
}

// Uses implements ColumnUser, by input.
type Uses [][]string

// Used implements ColumnUser.
func (u Uses) Used(input int) []string { return u[input] }
