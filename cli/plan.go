package cli

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/log/client"
)

// planFlags holds the flags of plan.
type planFlags struct {
	data   string
	remote remote
	state  stateFlags
	output string
}

func (a *app) planCommand() *cobra.Command {
	var f planFlags
	c := &cobra.Command{
		Use:   "plan FILE",
		Short: "Show what running a changed pipeline would do to its state",
		Long: `Show what running this file would do to each operator's existing state: keep it, migrate it
to a newer format, rebuild it from the input, or lose it, with the reason and the remedy.

plan changes nothing. With --data the node must be stopped; with --brokers the pipeline
can keep running.

The exit status is 1 if run would refuse to start because state would be lost or input is gone.`,
		Args: exactArgs("a pipeline file"),
		RunE: func(c *cobra.Command, args []string) error {
			if f.data == "" && f.remote.brokers == "" {
				return usagef("plan needs --data or --brokers, as passed to run: without them a run has no earlier state")
			}
			g, err := a.load(args[0])
			if err != nil {
				return err
			}
			var states []engine.OperatorState
			look := func(ctx context.Context, cluster client.Cluster) (err error) {
				o := engine.Options{Graph: g, Cluster: cluster, State: f.state.policy(), AtLeastOnce: f.state.atLeastOnce, Logger: a.logger()}
				o.Graph = a.graphForState(ctx, o)
				states, err = engine.PlanState(ctx, o)
				return err
			}
			if f.remote.brokers != "" {
				err = a.withConnection(c, &f.remote, func(ctx context.Context, conn *client.Connection) error { return look(ctx, conn.Cluster()) })
			} else {
				err = a.withReadOnlyLog(c.Context(), f.data, look)
			}
			if err != nil {
				return err
			}
			return a.showPlan(c.OutOrStdout(), g, states, f.output)
		},
	}
	flags := c.Flags()
	flags.StringVar(&f.data, "data", "", "directory for the log and the pipeline's state")
	flags.StringVarP(&f.remote.brokers, "brokers", "b", "", "brokers that the pipeline runs on (host:port,...)")
	f.state.flags(flags)
	f.remote.timeout = 10 * time.Second
	f.remote.security.flags(c)
	outputFlag(c, &f.output)
	f.remote.explicitProfileFlag(c)
	return c
}

// showPlan prints the plan. It returns an error if run would refuse to start.
func (a *app) showPlan(out io.Writer, g *dsl.Graph, states []engine.OperatorState, output string) error {
	rows := [][]string{{"OPERATOR", "STATE", "ENTRIES", "WHY"}}
	losing, stale := 0, 0 // operators and sinks that refuse
	for i := range states {
		s := &states[i]
		s.Reason, s.Remedy = g.Hide(s.Reason), g.Hide(s.Remedy)
		if s.Refused && s.Sink {
			stale++
		} else if s.Refused {
			losing++
		}
		name, entries := s.Operator, thousands(int64(s.Entries))
		if s.Sink {
			name, entries = "sink "+name, "-"
		}
		rows = append(rows, []string{name, string(s.Fate), entries, s.Why()})
	}
	var err error
	switch {
	case output == "json":
		err = printJSON(out, append([]engine.OperatorState{}, states...))
	case len(states) == 0:
		_, err = fmt.Fprintf(out, "pipeline %s has no state from an earlier run\n", g.Name)
	default:
		err = printTable(out, wrapLastColumn(rows, a.term.outWidth()))
	}
	if err == nil && losing > 0 {
		err = fmt.Errorf("run would not start: %s would lose state", plural(losing, "operator", "operators"))
	} else if err == nil && stale > 0 {
		err = fmt.Errorf("run would not start: %s would be out of date", plural(stale, "sink", "sinks"))
	}
	return err
}
