package pipecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/nodecmd"
	"github.com/millrace/millrace/cli/internal/pipefile"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/run/launch"
)

// Plan returns the command plan.
func Plan(t *term.Terminal) *cobra.Command {
	var data, output string
	var state stateFlags
	var tier nodecmd.TierFlags
	r := remote.New(t)
	c := &cobra.Command{
		Use:   "plan FILE",
		Short: "Show what running a changed pipeline would do to its state",
		Long: `Show what running this file would do to each operator's existing state: keep it, migrate it
to a newer format, rebuild it from the input, or lose it, with the reason and the remedy.
It also asks the databases behind sources and sinks whether they are as the last run left them.

plan changes nothing. With --data the node must be stopped; with --brokers the pipeline
can keep running.

The exit status is 1 if run would refuse to start because state would be lost, input is gone,
a source or sink is broken, or the schema registry would refuse a sink's columns.`,
		Args: term.ExactArgs("a pipeline file"),
		RunE: func(c *cobra.Command, args []string) error {
			if data == "" && r.Brokers == "" {
				return term.Usagef("plan needs --data or --brokers, as passed to run: without them a run has no earlier state")
			}
			g, err := pipefile.Load(t, args[0])
			if err != nil {
				return err
			}
			allowed, err := readAllowed(args[0], g)
			if err != nil {
				return err
			}
			allowed.announce(t, args[0], g)
			var states []engine.OperatorState
			var refusal error
			look := func(ctx context.Context, cluster client.Cluster) error {
				registry, err := r.Registry(cluster)
				if err != nil {
					return err
				}
				o := engine.Options{Graph: g, Cluster: cluster, State: state.extend(g.Name, allowed.policy), AtLeastOnce: state.atLeastOnce, Logger: t.Logger(), Services: launch.Services{registry}}
				o.Graph = engine.GraphForPositions(ctx, o)
				refusal = checkSubjects(ctx, o)
				states, err = engine.PlanState(ctx, o)
				return err
			}
			if r.Brokers != "" {
				err = r.WithConnection(c, func(ctx context.Context, conn *client.Connection) error { return look(ctx, conn.Cluster()) })
			} else {
				err = nodecmd.WithReadOnlyLog(c.Context(), data, tier.Store, t.Logger(), look)
			}
			if err != nil {
				return err
			}
			return errors.Join(showPlan(t, g, states, output), refusal)
		},
	}
	flags := c.Flags()
	flags.StringVar(&data, "data", "", "directory for the log and the pipeline's state")
	flags.StringVarP(&r.Brokers, "brokers", "b", "", "brokers that the pipeline runs on (host:port,...)")
	state.flags(flags)
	tier.AddForReading(c)
	r.Security.AddFlags(c)
	r.AddRegistryFlags(c)
	term.OutputFlag(c, &output)
	r.AddExplicitProfileFlag(c)
	return c
}

// checkSubjects returns why run would not start with the schemas of the sinks to topics. It asks no other system.
func checkSubjects(ctx context.Context, o engine.Options) error {
	sinks := *o.Graph
	sinks.Nodes = slices.DeleteFunc(slices.Clone(sinks.Nodes), func(n *dsl.Node) bool { return n.Kind != dsl.Sink || n.Sink.Topic == "" })
	o.Graph = &sinks
	var errs []error
	for _, f := range engine.Check(ctx, o) {
		if !f.Outage {
			errs = append(errs, errors.New("run would not start: "+f.Error()))
		}
	}
	return errors.Join(errs...)
}

// showPlan prints the plan. It returns an error if run would refuse to start.
func showPlan(t *term.Terminal, g *dsl.Graph, states []engine.OperatorState, output string) error {
	rows := [][]string{{"OPERATOR", "STATE", "ENTRIES", "WHY"}}
	var losing, undelivered, stale, unread, broken int // operators, sinks and sources that refuse
	for i := range states {
		s := &states[i]
		s.Reason, s.Remedy = g.Hide(s.Reason), g.Hide(s.Remedy)
		switch {
		case !s.Refused:
		case s.Fate == engine.StateBroken:
			broken++
		case s.Sink && s.Fate == engine.StateLost:
			undelivered++
		case s.Sink:
			stale++
		case s.Source:
			unread++
		default:
			losing++
		}
		name, entries := s.Operator, term.Thousands(int64(s.Entries))
		if s.Entries == engine.MaxEntries {
			entries += "+"
		}
		if s.Sink {
			name, entries = "sink "+name, "-"
		} else if s.Source {
			name = "source " + name
			if s.Entries == 0 {
				entries = "-"
			}
		}
		rows = append(rows, []string{name, s.Outlook(), entries, s.Why()})
	}
	var err error
	switch {
	case output == "json":
		err = term.PrintJSON(t, append([]engine.OperatorState{}, states...))
	case len(states) == 0:
		_, err = fmt.Fprintf(t, "pipeline %s has no state from an earlier run\n", g.Name)
	default:
		err = term.PrintTable(t, term.WrapLastColumn(rows, t.OutWidth()))
	}
	if err == nil && broken > 0 {
		err = fmt.Errorf("run would not start: %s broken", term.Plural(broken, "source or sink is", "sources or sinks are"))
	} else if err == nil && losing > 0 {
		err = fmt.Errorf("run would not start: %s would lose state", term.Plural(losing, "operator", "operators"))
	} else if err == nil && unread > 0 {
		err = fmt.Errorf("run would not start: %s would lose unread records", term.Plural(unread, "source", "sources"))
	} else if err == nil && undelivered > 0 {
		err = fmt.Errorf("run would not start: %s would lose rows", term.Plural(undelivered, "sink", "sinks"))
	} else if err == nil && stale > 0 {
		err = fmt.Errorf("run would not start: %s would be out of date", term.Plural(stale, "sink", "sinks"))
	}
	return err
}
