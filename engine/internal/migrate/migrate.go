package migrate

import (
	"context"
	"log/slog"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
)

// steps raise format 0 to format 1, in this order.
var steps = []func(context.Context, *Pipeline) error{
	addNames,
	addTerms,
	reopenSplits,
	dropTablesOfJoins,
	endReplacement,
	fillLedgers,

	// Positions and marks of sources.
	raisePostgresPositions,

	// State that was built under other rules.
	crossCorrections,
	checkIntegerQueries,

	// Layouts and their hashes.
	raiseLayouts,
	raiseSourceFormats,

	// What is still missing gets the hashes of the present format.
	addLayoutHashes,
	addFingerprints,
}

// NewLog is committed.NewLog for a pipeline of any format up to the present one.
func NewLog(c *client.Client, p *plan.Plan, atLeastOnce bool, logger *slog.Logger) *committed.Log {
	l := committed.NewLog(c, p, atLeastOnce, logger)
	l.Raise = raise
	return l
}

// raise is the committed.Raiser.
func raise(ctx context.Context, log *committed.Log, of *plan.Plan, stored committed.Records) (*committed.Migration, error) {
	p, err := newPipeline(log, of, stored)
	if err != nil {
		return nil, err
	}
	for _, step := range steps {
		if err := step(ctx, p); err != nil {
			return nil, err
		}
	}
	records, err := p.encode()
	return &committed.Migration{Records: records, Changelog: p.changelog, Warnings: p.warnings, Refusals: p.refusals}, err
}
