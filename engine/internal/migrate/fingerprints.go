package migrate

import (
	"cmp"
	"context"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
)

// Each release recorded more about the pipeline file than the one before. Where a record says nothing, an edit cannot be
// noticed, so these steps assume that the present file is the one that ran last.

// addLayoutHashes adds the hashes that the releases ce40516 and 01e7e26 lack. Their joins stored whole rows, and their
// windows lay on UTC's grid.
func addLayoutHashes(ctx context.Context, p *Pipeline) error {
	for _, stage := range p.Plan.Stages {
		n, as := stage.Head, p.StableName(stage.Head)
		if !p.Had(n) || p.Record.Layouts[as] != "" {
			continue
		}
		version, layout := n.Op.StateVersion, n.Op.StateLayout.Whole()
		switch stored, err := p.StoredLayout(ctx, n); {
		case err != nil:
			return err
		case stored != nil:
			version, layout = stored.Version, stored.Layout
		case p.log.RecordsOnly && operator.CallStateOf(n.Op) != nil:
			continue // without a hash the columns count as edited, so the choice of late calls looks at the state
		case n.Op.Timing != nil && n.Op.Timing.FormerLayout != nil:
			layout = *n.Op.Timing.FormerLayout
		}
		if p.Record.Layouts == nil {
			p.Record.Layouts = map[string]string{}
		}
		p.Record.Layouts[as] = committed.HashOfLayout(version, layout.Encode())
	}
	return nil
}

// addFingerprints adds the fingerprints that a record lacks.
func addFingerprints(ctx context.Context, p *Pipeline) error {
	last, err := p.Epoch()
	if err != nil {
		return err
	}
	if !p.hadFingerprints() {
		return assumeFingerprints(ctx, p, last)
	}
	was, now := p.Record.Fingerprints, last.Fingerprints.Next
	if was.Holders == nil {
		was.Holders = now.Holders
	}
	for id, target := range was.Targets {
		if target.Table != "" {
			target.Bound = cmp.Or(target.Bound, now.Targets[id].Bound)
			target.KeyFormat = cmp.Or(target.KeyFormat, now.Targets[id].KeyFormat)
			was.Targets[id] = target
		}
	}
	return nil
}

// assumeFingerprints gives a record without any fingerprints those of the present file, and lists them as assumed. The
// columns of buffered rows and of aggregates stay unknown, so the planner looks at the state itself.
func assumeFingerprints(ctx context.Context, p *Pipeline, last *committed.Epoch) error {
	var old struct{ Views map[string]string }
	if err := p.Old(committed.EpochKey, &old); err != nil {
		return err
	}
	f := last.Fingerprints.Next
	f.Held = nil
	f.Columns, f.Selected = nil, nil
	for _, stage := range p.Plan.Stages {
		n, as := stage.Head, p.StableName(stage.Head)
		if !p.Had(n) {
			continue
		}
		if f.Streams[as] != nil {
			f.Streams[as] = slices.Repeat([]string{committed.UnknownHash}, len(n.Inputs))
		}
		if view := old.Views[as]; view != "" && view != tableView(n) {
			f.Operators[as], f.Paths[as] = committed.UnknownHash, nil
		}
		if len(n.TableInputs()) > 0 && plan.ReadsOnlyTables(n) {
			f.Assumed = append(f.Assumed, as)
		}
	}
	for _, sink := range p.Plan.TableSinks() {
		switch had, err := hadTarget(ctx, p, sink); {
		case err != nil:
			return err
		case had:
			f.Assumed = append(f.Assumed, last.Names.TargetID(sink))
		default:
			delete(f.Targets, last.Names.TargetID(sink))
		}
	}
	if len(f.Assumed) > 0 {
		p.Warn("an older Millrace ran this pipeline, and did not notice every edit downstream of a table; " +
			"if you have ever made one, now included, run once with --rebuild-state all")
	}
	p.Record.Fingerprints = f
	return nil
}

// hadTarget reports whether a table's sink may have written to its present target. The record knows sinks only by name.
func hadTarget(ctx context.Context, p *Pipeline, sink *dsl.Node) (bool, error) {
	table := plan.PathTo(sink.Inputs[0][0]).Origin
	if !p.Had(sink) || sink.Sink.Topic == "" || !plan.Keyed(table) || !plan.KeepsAllRows(table) {
		return p.Had(sink), nil
	}
	empty, err := p.log.NeverWritten(ctx, sink.Sink.Topic)
	return !empty, err
}

// tableView returns what release 01e7e26 recorded in place of a fingerprint: a hash of the expressions between a keyed
// operator and the tables that it reads, or "" if it reads none.
func tableView(n *dsl.Node) string {
	if len(n.TableInputs()) == 0 {
		return ""
	}
	var between []*dsl.Node
	for _, from := range n.TableInputs() {
		for ; from.Kind == dsl.Operator && !plan.Keyed(from); from = from.Inputs[0][0].From {
			between = append(between, from)
		}
	}
	return committed.HashExpressions(between)
}
