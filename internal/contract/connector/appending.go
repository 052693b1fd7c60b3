package connector

// AppendingSink is a staged sink whose target would have each row twice after a second run from scratch.
type AppendingSink interface {
	// EarlierResults describes the target if it has rows like the sink's, and says how to clear it. Otherwise both are "".
	EarlierResults() (target, remedy string, err error)
}
