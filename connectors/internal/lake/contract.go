package lake

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
)

// The engine finds these interfaces by type assertion.
var (
	_ connector.LookaheadReader = (*background)(nil)

	_ connector.FindingReader   = findingReader{}
	_ connector.LookaheadReader = findingReader{}

	_ connector.Marker           = (*source)(nil)
	_ connectors.Replayer        = (*source)(nil)
	_ connector.RedecodingSource = (*source)(nil)
	_ connector.Restarter        = (*source)(nil)
)
