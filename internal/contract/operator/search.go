package operator

// Searcher is an operator that may find the few stored rows that a change concerns, instead of reading all with its key.
// Of the joins, only those of a stream with a table are searchers.
type Searcher interface {
	// Searches reports whether it does so, as it is configured.
	Searches() bool
}
