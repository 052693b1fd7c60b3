package connector

import "time"

// OpenTransaction is a producer's transaction that has long kept a source from the rest of a partition.
type OpenTransaction struct {
	Topic     string    `json:"topic"`
	Partition int32     `json:"partition"`
	Since     time.Time `json:"since"` // when the source first saw it
}

// TransactionReporter is a connectors.LagReporter whose records can wait behind an open transaction.
type TransactionReporter interface {
	// OpenTransaction returns the oldest that the last call of Lag has found, or the zero value.
	// The engine never calls it concurrently with Lag.
	OpenTransaction() OpenTransaction
}
