package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/text/shell"
)

// A file that is copied for another job, and keeps its `pipeline:` line, would read the rows of both jobs. This file
// refuses such a copy. A copy that looks like an edit passes, and then the first job's sinks show the loss as they return.

// planDisplacedSinks returns the last epoch's sinks if the file is probably another job's. Such a file keeps none of their
// targets, and shows two of three signs: it has another file name, it keeps no sink's name, and it gives up a stream.
func (p *planner) planDisplacedSinks() (all []OperatorState) {
	was, now := p.Recorded.Fed(), committed.FedBy(p.plan.Graph)
	var names []string
	hadStream := false
	for id, t := range was.Targets {
		if _, stays := now.Targets[id]; stays {
			return nil
		}
		names = append(names, t.Sink)
		hadStream = hadStream || t.Stream
	}
	sameFile := was.File == now.File
	continues := func(n *dsl.Node) bool {
		return n.Kind == dsl.Sink && (slices.Contains(names, n.Was) || (sameFile || !hadStream) && slices.Contains(names, n.Name))
	}
	if sameFile && !hadStream || slices.ContainsFunc(p.plan.Graph.Nodes, continues) {
		return nil
	}
	slices.Sort(names)
	for _, name := range names {
		s := OperatorState{Operator: name, Sink: true, Fate: StateLost}
		s.Reason = fmt.Sprintf("this file writes to none of the targets of %s, which ran last under the name %s, so the sink's target would miss all rows that this file reads", was.File, p.plan.Graph.Name)
		if s.Refused = !p.policy.drops(name); s.Refused {
			s.Remedy = fmt.Sprintf("if this file is another job, give it a `pipeline:` name of its own; if it replaces the earlier file, run once with --drop-state %s", shell.Quote(name))
		}
		all = append(all, s)
	}
	return all
}

// missed is the input that was read while a stream's sink was not in the file.
type missed struct {
	sink     *dsl.Node
	from, to logrange.Offsets
	others   bool // a source that is no topic has read rows
}

// findMissed returns what the sinks lack that return to a target.
func (p *planner) findMissed() (all []missed) {
	last, left := &p.Recorded.Epoch, p.Recorded.Fed().Left
	for _, n := range p.plan.Graph.Nodes {
		i := slices.IndexFunc(left, func(t committed.LeftTarget) bool { return t.ID == committed.FedID(n) })
		if i < 0 || n.Table != nil {
			continue
		}
		m, then := missed{sink: n, from: logrange.Offsets{}, to: logrange.Offsets{}}, committed.Record{Offsets: left[i].Offsets}
		for _, source := range plan.SourcesOf(n) {
			topics, as := p.plan.SourceTopics(source), p.last.Names.Of(source)
			rows, existed := left[i].Rows[as]
			m.others = m.others || topics == "" && existed && last.SourceRows()[as] > rows
			earlier := maps.Collect(then.OffsetsIn(topics))
			for tp := range last.OffsetsIn(topics) {
				if at := p.Resume.Offset(tp); (existed || len(earlier) > 0) && at > earlier[tp] {
					m.from[tp], m.to[tp] = earlier[tp], at
				}
			}
		}
		if m.others || len(m.from) > 0 {
			all = append(all, m)
		}
	}
	return all
}

// planReturningSinks returns the sinks of streams whose targets have missed rows. Only a rewind can write those rows, and
// it repeats rows in the other sinks, so the user must choose.
func (p *planner) planReturningSinks(ctx context.Context) (all []OperatorState, _ error) {
	for _, m := range p.findMissed() {
		to, err := m.rewindTo(ctx, p.client)
		if err != nil {
			return nil, fmt.Errorf("sink %s: find the first record that it has missed: %w", m.sink.Name, err)
		}
		if to == "" {
			continue
		}
		s := OperatorState{Operator: m.sink.Name, Sink: true, Fate: StateKept, warn: true}
		s.Reason = fmt.Sprintf("its target has missed the rows that pipeline %s read while it ran a file without that target", p.plan.Graph.Name)
		if s.Refused = !p.policy.drops(m.sink.Name); s.Refused {
			s.Remedy = fmt.Sprintf("if that file is another job, give it a `pipeline:` name of its own. To write the missed rows, run %s, after which sinks can get rows twice; to continue without them, run once with --drop-state %s",
				shell.Rewind(p.plan.Graph.Path, to), shell.Quote(m.sink.Name))
		}
		all = append(all, s)
	}
	return all, nil
}

// rewindTo returns the --to of a rewind that reads the missed records again, or "" if the offsets hold only markers.
func (m missed) rewindTo(ctx context.Context, c *client.Client) (string, error) {
	if m.others {
		return "earliest", nil
	}
	starts, err := c.ListOffsets(ctx, client.Earliest, slices.Collect(maps.Keys(m.from))...)
	if err != nil {
		return "", err
	}
	for tp, start := range starts {
		if start > m.from[tp] {
			return "earliest", nil // all that is left was missed
		}
	}
	times, err := logrange.FirstTimes(ctx, c, m.from, m.to)
	if err != nil || len(times) == 0 {
		return "", err
	}
	return slices.MinFunc(slices.Collect(maps.Values(times)), time.Time.Compare).Format(time.RFC3339Nano), nil
}
