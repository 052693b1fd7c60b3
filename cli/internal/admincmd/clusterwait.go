package admincmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/wait"
)

// progressLogEvery is the time between progress lines when standard error is not a terminal.
const progressLogEvery = 5 * time.Second

func (k clusterCommands) wait() *cobra.Command {
	var limit time.Duration
	var nodes int
	c := &cobra.Command{
		Use:   "wait",
		Short: "Wait until every node is ready and every replica in sync",
		Long: `Wait until every node is ready, every replica is in sync and no partition is moving. Then
the next node can be restarted. If it gives up, the command prints what is missing and exits
with status 1. It does so at once if --brokers belong to different clusters.`,
		Example: "  systemctl restart millrace && millrace cluster wait --max-wait 10m",
		Args:    term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if limit < 0 || nodes < 0 {
				return term.Usagef("--max-wait and --nodes cannot be negative")
			}
			if limit > 0 {
				ctx, cancel := context.WithTimeout(c.Context(), limit)
				defer cancel()
				c.SetContext(ctx)
				if !c.Flags().Changed("timeout") { // the node may still be starting
					k.remote.Timeout = limit
				}
			}
			return k.connect(c, func(ctx context.Context, ctl *clusterctl.Client) error {
				if err := ctl.CheckOneCluster(ctx); err != nil {
					return err
				}
				w := watcher{ctl: ctl, term: k.term}
				s, err := w.until(ctx, func(s *clusterapi.Status) (string, error) {
					if len(s.Nodes) < nodes {
						return fmt.Sprintf("%d of %d nodes have joined", len(s.Nodes), nodes), nil
					}
					moving, err := w.moving(ctx, s, nil)
					pending := append([]string{moving}, s.Obstacles()...)
					for _, n := range s.Nodes {
						if n.Retiring {
							pending = append(pending, fmt.Sprintf("node %d is retiring", n.ID))
						}
					}
					return joinClauses(pending...), err
				})
				if err != nil {
					return err
				}
				if err := ctl.CheckOneCluster(ctx); err != nil { // more brokers may answer by now
					return err
				}
				_, err = fmt.Fprintf(c.OutOrStdout(), "%s ready, and all replicas are in sync\n", term.Plural(len(s.Nodes), "node is", "nodes are"))
				return err
			})
		},
	}
	remote.RequiresACL(c, "describe", "cluster")
	term.DurationVar(c.Flags(), &limit, "max-wait", 0, "give up after this long, connecting included (default: never)")
	c.Flags().IntVar(&nodes, "nodes", 0, "also wait until the cluster has this many nodes")
	return c
}

// watcher shows the progress of work that the controller does by itself.
type watcher struct {
	ctl   *clusterctl.Client
	term  *term.Terminal
	meter clusterctl.Meter
	// undo is the command that cancels the work, or "".
	undo string
}

// until polls the cluster and shows what pending returns, until that is "". It rides out
// elections and restarts, since it is used during both.
func (w *watcher) until(ctx context.Context, pending func(*clusterapi.Status) (string, error)) (*clusterapi.Status, error) {
	defer w.term.Clear()
	line, logged := "no answer yet", ""
	var loggedAt time.Time
	for pause := 50 * time.Millisecond; ; pause = min(pause*5/4, time.Second) {
		var text string
		s, err := w.ctl.Status(ctx)
		if err == nil {
			text, err = pending(s)
		}
		switch {
		case err == nil && text == "":
			return s, nil
		case errors.Is(err, clusterctl.ErrNoStatus), errors.Is(err, kerr.ClusterAuthorizationFailed):
			return nil, err
		case ctx.Err() != nil:
			return nil, w.stopped(line)
		case err != nil:
			text = err.Error()
		}
		line = term.Printable(text)
		w.term.Progress("  " + line)
		if !w.term.Live && line != logged && time.Since(loggedAt) >= progressLogEvery {
			fmt.Fprintln(w.term.Errors(), "millrace: waiting:", line)
			logged, loggedAt = line, time.Now()
		}
		if wait.For(ctx, pause) != nil {
			return nil, w.stopped(line)
		}
	}
}

// stopped returns the error for Ctrl-C or a time limit.
func (w *watcher) stopped(pending string) error {
	if w.undo == "" {
		return fmt.Errorf("stopped waiting: %s", pending)
	}
	return fmt.Errorf("stopped waiting: %s\nThe cluster continues: millrace cluster wait shows the progress, and %s stops it", pending, w.undo)
}

// moving describes the reassignments that chosen accepts (nil accepts all), or returns "".
func (w *watcher) moving(ctx context.Context, s *clusterapi.Status, chosen func(clusterctl.Reassignment) bool) (string, error) {
	if s.Replication.Reassigning == 0 {
		return "", nil
	}
	all, err := w.ctl.Reassignments(ctx)
	if err != nil {
		return "", err
	}
	sizes := w.ctl.Sizes(ctx, s)
	count, bytes := 0, int64(0)
	for _, r := range all {
		if chosen == nil || chosen(r) {
			count, bytes = count+1, bytes+sizes.Missing(r.TopicPartition, r.Adding)
		}
	}
	if count == 0 {
		return "", nil
	}
	return term.Plural(count, "partition", "partitions") + " to move, " + w.meter.Observe(time.Now(), bytes), nil
}

// withObstacle adds the cluster's first problem to pending work, which it may be holding up.
func withObstacle(pending string, s *clusterapi.Status) string {
	if problems := s.Obstacles(); pending != "" && len(problems) > 0 {
		return joinClauses(pending, problems[0])
	}
	return pending
}

// joinClauses joins the clauses that are not empty.
func joinClauses(clauses ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(clauses), func(c string) bool { return c == "" }), "; ")
}
