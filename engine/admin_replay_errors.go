package engine

import (
	"context"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/errorreplay"
	"github.com/millrace/millrace/engine/internal/migrate"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
)

// What PlanErrorReplay takes and reports.
type (
	// ErrorFilter selects dead letters.
	ErrorFilter = errorreplay.Filter
	// ErrorReplay is the preview of a replay of dead letters, which its method Start begins.
	ErrorReplay = errorreplay.Replay
	// ErrorCount is a number of letters or records that have a reason in common.
	ErrorCount = errorreplay.Count
	// ErrorOutcomes counts replayed records by what has become of them.
	ErrorOutcomes = errorreplay.Outcomes
)

// These constants bound a replay, because every worker keeps the waiting records in memory, in addition to its state.
const (
	maxRedriveRecords = 100_000
	maxRedriveBytes   = 64 << 20
)

// PlanErrorReplay reads a pipeline's dead letters, and reports what it would do to replay the letters that were not
// replayed before. It requires only Graph and Cluster, changes nothing, and is safe while the pipeline runs.
func PlanErrorReplay(ctx context.Context, o Options, f ErrorFilter) (*ErrorReplay, error) {
	o.complete(ctx)
	if err := runOnStartHooks(ctx, o.Graph); err != nil {
		return nil, err
	}
	p, c := plan.New(o.Graph), client.New(o.Cluster, client.Options{Logger: o.Logger})
	r, err := errorreplay.Plan(ctx, errorreplay.Options{
		Filter: f, Plan: p, Client: c, Log: migrate.NewLog(c, p, false, o.Logger).Preview(), Connector: o.env, Principal: o.Principal,
		MaxRecords: maxRedriveRecords, MaxBytes: maxRedriveBytes,
	})
	if err != nil {
		return nil, err
	}
	reached := slices.DeleteFunc(slices.Clone(o.Graph.Nodes), func(n *dsl.Node) bool {
		return n.Kind != dsl.Sink || !slices.ContainsFunc(r.Effects, func(e errorreplay.Effect) bool { return e.Sink && e.Node == n.Name && e.Records > 0 })
	})
	r.Readers, err = findReaders(ctx, o, reached, nil)
	return r, err
}
