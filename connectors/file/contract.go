package file

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
)

// The engine finds these interfaces by type assertion.
var (
	_ connectors.FindingReader  = (*reader)(nil)
	_ connectors.OriginalReader = (*reader)(nil)
	_ connector.PacedReader     = (*reader)(nil)
	_ connector.PausingReader   = (*reader)(nil)

	_ connector.PausingReader = (*replayReader)(nil)

	_ connectors.ConcurrentSink = (*sink)(nil)
	_ connector.AppendingSink   = (*sink)(nil)

	_ connectors.Replayer        = (*source)(nil)
	_ connectors.Resumer         = (*source)(nil)
	_ connector.Forgetter        = (*source)(nil)
	_ connector.LiveSource       = (*source)(nil)
	_ connector.RedecodingSource = (*source)(nil)
	_ connector.Restarter        = (*source)(nil)
	_ connector.SharingSource    = (*source)(nil)
	_ connector.StandbySource    = (*source)(nil)

	_ connectors.OriginalReader = (*tableReader)(nil)

	_ connectors.Replayer = (*tableSource)(nil)
	_ connectors.Resumer  = (*tableSource)(nil)
)
