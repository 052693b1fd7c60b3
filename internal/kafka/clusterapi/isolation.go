package clusterapi

const (
	// IsolationKey is a config of topics. With ReadCommitted, consumers get only committed records, whatever they ask for.
	IsolationKey  = "isolation.level"
	ReadCommitted = "read_committed"
)

// UncommittedRequest marks a Fetch whose isolation level is a choice, and not Kafka's default. IsolationKey does not
// apply to it.
type UncommittedRequest struct{}
