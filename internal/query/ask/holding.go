package ask

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/held"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/query/versioned"
)

// holding is how a query reads a sink from Env.Memory.
//
// Held rows take the place of the topic's records. Those of a table are final, so the query reads them as a stream,
// which needs neither a table operator nor aggregates that can take rows back. A plan begins with both assumptions,
// and is built again without one that proves wrong.
type holding struct {
	holds    bool
	asStream bool

	description *outputs.Sink // as Env.Memory has it
	described   *client.Topic

	// These are set by holdRows.
	rows *held.Rows
	span held.Span // the times that the query needs

	loading  bool // the query has ended before its rows were loaded
	tooLarge bool // its rows do not fit
}

func (h *holding) readFromLog() { h.holds, h.asStream = false, false }

// planHolding decides whether the query asks for the rows as the sink describes them.
func (p *Plan) planHolding(sink *outputs.Sink) {
	holds := p.env.Memory != nil && !p.env.Follow && !p.q.Records && p.q.Schema == nil && !p.promisesSkew()
	p.topic.holding = holding{holds: holds, asStream: holds, description: sink}
	if holds {
		p.topic.client = client.New(held.ShareMetadata(p.env.Cluster, sink.Topic), client.Options{Logger: p.env.Logger})
	}
}

func (p *Plan) readsTableAsStream() bool {
	return p.topic != nil && p.topic.asStream && p.declared.Key != nil
}

// dependsOnOrder reports whether the parameters ask for something like first, which a table does not have.
func (p *Plan) dependsOnOrder() bool {
	return slices.ContainsFunc(p.chain.Steps, func(s question.Step) bool { return s.Plan.Positions })
}

// restoreTables lets the next build read tables as such, and reports whether that changes anything.
func (p *Plan) restoreTables() (changed bool) {
	for _, in := range p.inputs() {
		if in.topic != nil && in.topic.asStream {
			in.topic.asStream, changed = false, true
		}
	}
	return changed
}

// deadRows is the service that counts the rows which are in held batches, but not in the query's input.
type deadRows struct{ *atomic.Int64 }

// readHeld makes a source read the held rows.
func (t *topicInput) readHeld(plan *connectors.SourcePlan) {
	plan.New = func(env connectors.Env, _ []string) (connectors.Source, error) {
		dead, _ := connectors.Service[deadRows](env)
		return t.rows.Source(env, plan.Schema, t.from, t.span, dead.Int64), nil
	}
}

// holdRows brings the held rows of all inputs to the query's ends.
func (p *Plan) holdRows(ctx context.Context) error {
	if p.env.Memory == nil || p.settings.Limit == 0 {
		return nil
	}
	p.env.Memory.Begin()
	changed := false
	for _, in := range p.inputs() {
		t := in.topic
		if t == nil || !t.holds {
			continue
		}
		t.span = in.neededSpan(p.graph)
		switch err := in.loadRows(ctx); {
		case ctx.Err() != nil:
			t.loading = true
			return context.Cause(ctx)
		case err != nil: // reading the log reports whatever is wrong
			if errors.Is(err, held.ErrTooLarge) {
				in.noteTooLarge()
			}
			t.readFromLog()
			changed = true
		case t.asStream && !t.rows.Unique():
			t.asStream = false
			changed = true
		}
	}
	if !changed {
		return nil
	}
	return p.build()
}

func (p *Plan) loadRows(ctx context.Context) (err error) {
	t := p.topic
	env := connectors.Env{Node: sourceName, Logger: p.env.Logger}.WithService(p.env.Cluster).WithService(p.env.Registry)
	t.rows, err = p.env.Memory.Rows(ctx, held.Sink{
		Description: t.description, Topic: t.described, Starts: t.starts, From: t.from, Ends: t.ends, Times: t.span, Plan: t.planLoad, Env: env,
	})
	return err
}

// planLoad returns the source of all the sink's rows, for this query and later ones.
func (t *topicInput) planLoad() (*connectors.SourcePlan, error) {
	all := &topicInput{sink: t.description, restored: t.restored, from: t.from, ends: maps.Clone(t.ends)}
	for tp := range all.ends {
		all.ends[tp] = math.MaxInt64
	}
	all.findVersions(t.described)
	p := &Plan{name: sourceName, topic: all}
	s := infer.Declared(t.name, all.sink.Format, all.sink.Options, all.sink.Schema())
	if all.sink.Table {
		s.Key = []string{p.recordPart(s, &question.Input{}, "key_bytes")}
	}
	versions, err := p.planVersions(s)
	if err != nil {
		return nil, err
	}
	plan := &connectors.SourcePlan{Schema: versions[len(versions)-1].Source.Schema}
	versioned.Read(plan, versions, false)
	return plan, nil
}
