package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/log/client"
)

// planCommand returns the command plan.
func planCommand(t *terminal) *cobra.Command {
	var data, output string
	var state stateFlags
	r := newRemote(t)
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
			if data == "" && r.brokers == "" {
				return usagef("plan needs --data or --brokers, as passed to run: without them a run has no earlier state")
			}
			g, err := load(t, args[0])
			if err != nil {
				return err
			}
			var states []engine.OperatorState
			look := func(ctx context.Context, cluster client.Cluster) (err error) {
				o := engine.Options{Graph: g, Cluster: cluster, State: state.policy(), AtLeastOnce: state.atLeastOnce, Logger: t.logger()}
				o.Graph = graphForState(ctx, t, o)
				states, err = engine.PlanState(ctx, o)
				return err
			}
			if r.brokers != "" {
				err = r.withConnection(c, func(ctx context.Context, conn *client.Connection) error { return look(ctx, conn.Cluster()) })
			} else {
				err = withReadOnlyLog(c.Context(), data, t.logger(), look)
			}
			if err != nil {
				return err
			}
			return showPlan(t, g, states, output)
		},
	}
	flags := c.Flags()
	flags.StringVar(&data, "data", "", "directory for the log and the pipeline's state")
	flags.StringVarP(&r.brokers, "brokers", "b", "", "brokers that the pipeline runs on (host:port,...)")
	state.flags(flags)
	r.security.flags(c)
	outputFlag(c, &output)
	r.explicitProfileFlag(c)
	return c
}

// showPlan prints the plan. It returns an error if run would refuse to start.
func showPlan(t *terminal, g *dsl.Graph, states []engine.OperatorState, output string) error {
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
		err = printJSON(t, append([]engine.OperatorState{}, states...))
	case len(states) == 0:
		_, err = fmt.Fprintf(t, "pipeline %s has no state from an earlier run\n", g.Name)
	default:
		err = printTable(t, wrapLastColumn(rows, t.outWidth()))
	}
	if err == nil && losing > 0 {
		err = fmt.Errorf("run would not start: %s would lose state", plural(losing, "operator", "operators"))
	} else if err == nil && stale > 0 {
		err = fmt.Errorf("run would not start: %s would be out of date", plural(stale, "sink", "sinks"))
	}
	return err
}
