package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/deadletter"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/text/shell"
)

// failedRows describes the rows that have failed at one node in a backfill, and are therefore missing from the new
// state.
//
// A backfill writes no error rows: most of these rows have failed before, and a second dead letter would be reprocessed
// a second time. But a service can fail rows that it once answered, and replacing the state would then lose those rows
// to a temporary fault. So the backfill is refused if something outside the pipeline seems to be at fault. Otherwise it
// reports its failed rows.
type failedRows struct {
	*redrive.Tally
	node *dsl.Node // the pipeline's node, not the backfill's copy
	all  bool      // no row has passed the node
	// lettered is how many of the rows have a dead letter. It is known only if compared is set.
	lettered int64
	compared bool
}

// failedRows returns the failures of a backfill that has ended. It fails if they must keep the state from being replaced.
func (b *backfill) failedRows(ctx context.Context, s *shard.Shard, acceptGap bool) ([]*failedRows, error) {
	var found []*failedRows
	for _, n := range b.shard.Plan.Graph.Nodes {
		own := slices.IndexFunc(s.Plan.Graph.Nodes, func(o *dsl.Node) bool { return o.Kind == n.Kind && o.Name == n.Name })
		if t := b.shard.FailedRows().At(n); t != nil && own >= 0 {
			found = append(found, &failedRows{Tally: t, node: s.Plan.Graph.Nodes[own], all: t.Rows >= b.shard.Progress.Node(n).In.Load()})
		}
	}
	if err := compareLetters(ctx, s, found); err != nil {
		return nil, err
	}
	var refused []string
	for _, f := range found {
		if f.suspect() && !acceptGap {
			refused = append(refused, fmt.Sprintf("%s %s: %s, such as %s", f.node.Kind, f.node.Name, f.count(), f.First))
		}
	}
	if refused == nil {
		return found, nil
	}
	return nil, errors.New(s.Plan.Graph.Hide("the new state would lack rows that have failed on their way to it, so the old state stays:\n" + strings.Join(refused, "\n") +
		"\ncheck the service or registry, and the file's variables in this environment, and try again; to do without these rows, add --accept-gap"))
}

// compareLetters counts how many of the failed rows already have a dead letter, at each node that writes dead letters.
func compareLetters(ctx context.Context, s *shard.Shard, found []*failedRows) error {
	type count struct {
		at    map[redrive.Place]int64
		other int64
	}
	counts := map[*failedRows]*count{}
	for _, f := range found {
		if writesDeadLetters(s.Plan, f.node) {
			counts[f] = &count{at: map[redrive.Place]int64{}}
		}
	}
	if len(counts) == 0 {
		return nil
	}
	err := deadletter.Unresolved(ctx, s.Client, s.Plan, s.Connector, s.Last.Rewinds.Router().Rereads, func(l *deadletter.Letter) {
		for f, c := range counts {
			switch at := (redrive.Place{Split: l.Split, Offset: l.Offset}); {
			case l.Node != f.node.Name && (f.node.Was == "" || l.Node != f.node.Was):
			case f.Places[at] > 0:
				c.at[at]++
			default:
				c.other++
			}
		}
	})
	if errors.Is(err, client.ErrNotAuthorized) { // a worker need not be authorized to read dead letters
		return nil
	}
	for f, c := range counts {
		unplaced := f.Rows
		for at, rows := range f.Places {
			f.lettered, unplaced = f.lettered+min(rows, c.at[at]), unplaced-rows
		}
		f.lettered, f.compared = f.lettered+min(unplaced, c.other), true
	}
	return err
}

// writesDeadLetters reports whether a node's failed rows go to a dead-letter topic.
func writesDeadLetters(p *plan.Plan, n *dsl.Node) bool {
	port, _ := p.ErrorRoute(n)
	return n.OnError.Action == dsl.Route && slices.ContainsFunc(p.Consumers[port], func(in plan.Input) bool { return plan.WritesDeadLetters(in.Node) })
}

// suspect reports whether something outside the pipeline seems to have failed rows that had passed before.
func (f *failedRows) suspect() bool {
	switch {
	case f.lettered == f.Rows:
		return false
	case callsService(f.node):
		return f.compared || f.Outages > 0 || f.all
	}
	return f.node.Kind == dsl.Source && f.all && f.Rows >= dsl.PolicyMinRows // as with the wrong registry
}

func callsService(n *dsl.Node) bool { return n.Op != nil && n.Op.Calls > 0 }

func (f *failedRows) count() string {
	if f.compared {
		return fmt.Sprintf("%s without a dead letter", rowsFailed(f.Rows-f.lettered))
	}
	return rowsFailed(f.Rows)
}

func rowsFailed(n int64) string {
	if n == 1 {
		return "1 row has failed"
	}
	return fmt.Sprintf("%d rows have failed", n)
}

// reportFailedRows reports the failed rows that the new state lacks. Call it after that state is committed.
func reportFailedRows(s *shard.Shard, found []*failedRows) {
	for _, f := range found {
		if f.lettered > 0 {
			s.Logger.Warn(fmt.Sprintf("%s %s: %s again while the state was rebuilt; `millrace pipeline replay-errors %s` reprocesses dead letters once the cause is fixed",
				f.node.Kind, f.node.Name, rowsFailed(f.lettered), s.Plan.Graph.Name))
		}
		before := ", perhaps not for the first time,"
		if f.compared {
			before = ","
		}
		if lost := f.Rows - f.lettered; lost > 0 {
			s.Progress.Lose(f.node, monitor.LossBackfill, lost, fmt.Sprintf("rows have failed while the state was rebuilt%s and no error row was written for that; "+
				"once the cause is fixed, %s rebuilds it with them; the first was %s", before, shell.Rewind(s.Plan.Graph.Name, "-1s"), f.First))
		}
	}
}
