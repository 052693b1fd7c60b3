package connector

// PacedReader is a connectors.Reader whose batches can shrink while it is open. An epoch cannot end within a batch,
// so the engine asks for small ones while a program's code is slow, or its speed is unknown.
type PacedReader interface {
	// LimitRows sets the most rows of the following reads, at least 1. The reader's own limit still applies.
	LimitRows(rows int)
}
