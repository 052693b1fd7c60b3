package operator

// Narrower is an operator that stores only the columns in operators.Context.Wanted of its tables, and emits null
// for the others. Its plan declares no Columns, since those would also prune the tables from which it is refilled.
type Narrower interface {
	Lister
	// Reads returns the columns of an input that the operator itself needs.
	Reads(input int) []string
}

// Repeater is a stateless operator that copies an input row into several output rows.
type Repeater interface {
	// RepeatOnly is called before Open with the output columns that are read. The others may then be null.
	RepeatOnly(columns []string)
}
