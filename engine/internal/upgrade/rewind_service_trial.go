package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
)

// The backfill of a rewind calls an operator's external service only for the rows before the target positions, and a
// rewind to earliest has no such rows. The workers call the service for the later rows, once the old state is gone. If
// the service is down then, they fail all those rows and delete their results. So a trial first runs a few of those
// rows up to the service.

const (
	// trialRows is how many rows of each batch the first trial takes. If a filter lets none of them through, a second
	// trial takes all rows.
	trialRows = 16
	// trialBatches bounds what a trial reads of a split.
	trialBatches = 20
)

// canTry reports whether a trial can bring rows to a node that calls a service. It cannot downstream of a keyed
// operator, where a part of the input would give rows that never existed.
func (r *rewind) canTry(n *dsl.Node) bool {
	return callsService(n) && !slices.ContainsFunc(plan.UpstreamOf(r.plan.Graph, []*dsl.Node{n}), func(from *dsl.Node) bool {
		_, replays := r.sources[from].(connectors.Replayer)
		return plan.Keyed(from) || from.Kind == dsl.Source && (!replays || r.plan.IsTableSource(from))
	})
}

// tryServices fails if a service would fail the rows that the workers are to read again.
func (r *rewind) tryServices(ctx context.Context) (err error) {
	if r.policy.AcceptGap || !slices.ContainsFunc(slices.Collect(maps.Values(r.positions)), (*targetPosition).moves) {
		return nil
	}
	services := slices.DeleteFunc(slices.Clone(r.plan.Graph.Nodes), func(n *dsl.Node) bool { return !r.canTry(n) })
	for _, rows := range []int{trialRows, math.MaxInt} {
		if len(services) == 0 {
			return nil
		}
		if services, err = r.try(ctx, services, rows); err != nil {
			return err
		}
	}
	for _, n := range services {
		r.shard.Logger.Warn(fmt.Sprintf("could not try the service of operator %s, since none of the first rows reaches it; check that it is up", n.Name))
	}
	return nil
}

// try runs the first rows of each batch up to the services, and returns the services that no row has reached.
func (r *rewind) try(ctx context.Context, services []*dsl.Node, rows int) (untried []*dsl.Node, err error) {
	w := &Work{}
	defer w.Close()
	trial, err := openBackfill(ctx, r.shard, w, &backfillPlan{graph: &backfillGraph{nodes: plan.UpstreamOf(r.plan.Graph, services)}}, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, trial.shard.State.Discard()) }()
	asked := func(service *dsl.Node) bool { return trial.shard.Progress.Node(service).In.Load() > 0 }
	for n, source := range trial.shard.Sources {
		unasked := func(service *dsl.Node) bool { return !asked(service) && slices.Contains(plan.SourcesOf(service), n) }
		trial.shard.Sources[n] = &trialSource{source.(*backfillSource), r.positions, rows, func() bool { return slices.ContainsFunc(services, unasked) }}
	}
	err = trial.shard.BackfillOnce(ctx, trial.splits, trial.bound)
	if row, is := errors.AsType[*dataflow.RowFailure](err); is && slices.ContainsFunc(services, func(n *dsl.Node) bool { return n.Name == row.Node }) {
		return nil, r.serviceFails(row.Node, row.Cause.Error())
	} else if err != nil { // the workers wait or stop at such an error, and lose nothing
		r.shard.Logger.Warn("could not try the pipeline's services", "error", r.plan.Graph.Hide(err.Error()))
		return nil, context.Cause(ctx)
	}
	failed, err := trial.failedRows(ctx, r.shard, true)
	for _, f := range failed {
		if callsService(f.node) && (f.Outages > 0 || f.all && f.lettered < f.Rows) {
			return nil, r.serviceFails(f.node.Name, f.First)
		}
	}
	return slices.DeleteFunc(slices.Clone(services), asked), err
}

func (r *rewind) serviceFails(operator, cause string) error {
	return errors.New(r.plan.Graph.Hide(fmt.Sprintf("the service of operator %s fails rows that the pipeline would read again, so the old state stays: %s\n"+
		"check the service, and the file's variables in this environment, and try again; to rewind all the same, add --accept-gap", operator, cause)))
}

// trialSource reads the first rows after each target position.
type trialSource struct {
	*backfillSource
	positions map[committed.SplitKey]*targetPosition
	rows      int         // how many rows to take of each batch
	wanted    func() bool // reports whether a service downstream has had no row yet
}

// Open implements connectors.Source.
func (s *trialSource) Open(ctx context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	c := s.positions[committed.SplitKey{Source: s.node, Split: split.ID}]
	if c == nil || !c.moves() {
		return endedReader{}, nil
	}
	if pos == nil {
		pos = c.to.Position
	}
	reader, err := s.backfillSource.Open(ctx, split, pos)
	if err != nil {
		return nil, err
	}
	return &trialReader{Reader: reader, source: s}, nil
}

type trialReader struct {
	connectors.Reader
	source  *trialSource
	batches int
}

// Read implements connectors.Reader.
func (r *trialReader) Read(ctx context.Context) (*connectors.Read, error) {
	if r.batches == trialBatches || !r.source.wanted() {
		return nil, io.EOF
	}
	rd, err := r.Reader.Read(ctx)
	if err != nil || rd.Batch == nil || rd.Batch.Rows == 0 {
		return rd, err
	}
	part, rows := *rd, slices.Collect(rd.Batch.Selected())
	part.Batch = rd.Batch.Select(rows[:min(len(rows), r.source.rows)])
	r.batches++
	return &part, nil
}

// endedReader is a split without rows.
type endedReader struct{}

func (endedReader) Read(context.Context) (*connectors.Read, error) { return nil, io.EOF }

func (endedReader) Committed(context.Context, []byte) error { return nil }

func (endedReader) Close() error { return nil }
