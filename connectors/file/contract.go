package file

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
)

// The engine finds these interfaces by type assertion.
var (
	_ connector.FindingReader  = (*reader)(nil)
	_ connector.OriginalReader = (*reader)(nil)
	_ connector.PacedReader    = (*reader)(nil)
	_ connector.PausingReader  = (*reader)(nil)

	_ connector.PausingReader = (*replayReader)(nil)

	_ connector.ConcurrentSink = (*sink)(nil)
	_ connector.AppendingSink  = (*sink)(nil)

	_ connectors.Replayer        = (*source)(nil)
	_ connector.Resumer          = (*source)(nil)
	_ connector.Forgetter        = (*source)(nil)
	_ connector.LiveSource       = (*source)(nil)
	_ connector.RedecodingSource = (*source)(nil)
	_ connector.Restarter        = (*source)(nil)
	_ connector.SharingSource    = (*source)(nil)
	_ connector.StandbySource    = (*source)(nil)

	_ connector.OriginalReader = (*tableReader)(nil)

	_ connectors.Replayer = (*tableSource)(nil)
	_ connector.Resumer   = (*tableSource)(nil)
)
