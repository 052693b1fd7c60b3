package connector

// RecallingReader is a FindingReader that still has the records of its last Read, so that a row which
// fails before any shuffle needs no second fetch.
type RecallingReader interface {
	// Recall returns what a Finder would, or false if the reader no longer has the record. It must not run during
	// Read. The result is valid until the next call of either.
	Recall(offset int64) (key, value []byte, ok bool)
}
