package lake

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
)

// The engine finds these interfaces by type assertion.
var (
	_ connectors.LookaheadReader = (*background)(nil)

	_ connectors.FindingReader   = findingReader{}
	_ connectors.LookaheadReader = findingReader{}

	_ connectors.Marker          = (*source)(nil)
	_ connectors.Replayer        = (*source)(nil)
	_ connector.RedecodingSource = (*source)(nil)
	_ connector.Restarter        = (*source)(nil)
)
