package clusterapi

const (
	// IsolationKey is a config of topics. With ReadCommitted, consumers get only committed records, whatever they ask for.
	IsolationKey  = "isolation.level"
	ReadCommitted = "read_committed"
)

// ExactIsolation marks a Fetch or ListOffsets to which IsolationKey does not apply. Its client has chosen its isolation
// level, and gets the batches as they are stored, even empty ones.
type ExactIsolation struct{}
