// Package connectorenv declares the services that the engine puts into a connectors.Env, and that a connector
// reaches through the methods of Env.
package connectorenv

// Losses is the service behind Env.Lose.
type Losses interface {
	Lose(kind string, rows int64, text string)
}

// Rewrites is the service behind Env.Rewrote.
type Rewrites interface {
	Rewrote(bytes int64)
}

// Doubts is the service behind Env.Doubt.
type Doubts interface {
	Doubt(reason string)
}

// RecordParts is the service through which the engine sets Env.Record.
type RecordParts []string

// RowsInFlight is above 0 if a source's rows lead to calls of a remote service, or epoch_max is set. An epoch cannot end within a Read's
// rows, so the source should keep the batches of all its splits together near this number; see Env.BatchRows.
type RowsInFlight int
