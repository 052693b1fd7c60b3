package topic

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
)

// The engine finds these interfaces by type assertion.
var (
	_ connector.FindingReader    = findingReader{}
	_ connector.LookaheadReader  = findingReader{}
	_ connector.ContentsReader   = findingReader{}
	_ connector.ForwardingReader = findingReader{}
	_ connector.RecallingReader  = findingReader{}
	_ connector.WatermarkReader  = findingReader{}

	_ connector.FindingReader    = intakeReader{}
	_ connector.LookaheadReader  = intakeReader{}
	_ connector.ForwardingReader = intakeReader{}
	_ connector.WatermarkReader  = intakeReader{}

	_ connectors.LagReporter     = (*intakeSource)(nil)
	_ connector.AgeReporter      = (*intakeSource)(nil)
	_ connector.EndFinder        = (*intakeSource)(nil)
	_ connectors.Replayer        = (*intakeSource)(nil)
	_ connector.RedecodingSource = (*intakeSource)(nil)

	_ connector.ForwardingReader = (*reader)(nil)
	_ connector.PacedReader      = (*reader)(nil)
	_ connector.WatermarkReader  = (*reader)(nil)

	_ connector.ForwardingReader = (*redecoder)(nil)

	_ connector.LogOpener      = (*router)(nil)
	_ connector.ForwardingSink = (*router)(nil)
	_ connector.WatermarkSink  = (*router)(nil)

	_ connector.LogOpener      = (*sink)(nil)
	_ connector.ForwardingSink = (*sink)(nil)
	_ connector.WatermarkSink  = (*sink)(nil)

	_ connectors.LagReporter        = (*source)(nil)
	_ connector.AgeReporter         = (*source)(nil)
	_ connector.TransactionReporter = (*source)(nil)
	_ connectors.Replayer           = (*source)(nil)
	_ connector.EndFinder           = (*source)(nil)
	_ connector.Beginner            = (*source)(nil)
	_ connector.RedecodingSource    = (*source)(nil)
	_ connector.SelectingSource     = (*source)(nil)
	_ connector.SkippingSource      = (*source)(nil)
	_ connector.WatermarkSource     = (*source)(nil)

	_ connector.Marker      = (*tableSource)(nil)
	_ connector.SweptSource = (*tableSource)(nil)

	_ connector.LookaheadReader  = splitReader{}
	_ connector.ForwardingReader = splitReader{}
	_ connector.WatermarkReader  = splitReader{}
)
