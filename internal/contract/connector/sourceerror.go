package connector

// SourceError is how the engine passes on a failure to list, open or read a source's splits. The errors of the log's
// client have their topic only as text, so a query learns from this which of its sources has failed.
type SourceError struct {
	Source string // the name of the node
	Err    error
}

func (e SourceError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e SourceError) Unwrap() error { return e.Err }
