package workercmd

import (
	"context"
	"fmt"
	"os"
	"strings"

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

// target holds the flags that say which log a command acts on: that of brokers, or that of a stopped run.
type target struct {
	term    *term.Terminal
	cluster *remote.Cluster
	data    string
	tier    nodecmd.TierFlags // only commands that read users' topics add these
	// readOnly keeps the log in a data directory as it is, whatever the command writes.
	readOnly bool
}

func newTarget(t *term.Terminal) *target { return &target{term: t, cluster: remote.New(t)} }

func (t *target) addFlags(c *cobra.Command) {
	t.cluster.AddFlags(c)
	c.Flags().StringVar(&t.data, "data", "", "the --data of a run; without --brokers or --profile, use the log in it, which must be stopped")
}

// inDirectory reports whether the log is that of a stopped run.
func (t *target) inDirectory(c *cobra.Command) bool {
	return t.data != "" && !c.Flags().Changed("brokers") && !c.Flags().Changed("profile")
}

// withLog calls do with the log.
func (t *target) withLog(c *cobra.Command, do func(context.Context, client.Cluster) error) error {
	switch {
	case !t.inDirectory(c):
		return t.cluster.WithConnection(c, func(ctx context.Context, conn *client.Connection) error { return do(ctx, conn.Cluster()) })
	case t.readOnly:
		return nodecmd.WithReadOnlyLog(c.Context(), t.data, t.tier.Store, t.term.Logger(), do)
	}
	t.term.SetGrace(term.StopGrace)
	return nodecmd.WithStoppedLog(c.Context(), t.data, t.tier.Store, t.term.Logger(), do)
}

// pipeline is one on a command's log.
type pipeline struct {
	Name    string
	Cluster client.Cluster

	target *target
	graph  *dsl.Graph // nil if the command line gave only the name
	// fileFlag is the flag that takes its file, or "" if the file can stand for its name.
	fileFlag string
}

// with calls do with the pipeline that arg gives by its name or its file.
func (t *target) with(c *cobra.Command, arg string, do func(context.Context, *pipeline) error) (err error) {
	p := &pipeline{Name: arg, target: t}
	switch {
	case arg == "":
		return term.Usagef("the pipeline's name is empty")
	case strings.ContainsAny(arg, "./"+string(os.PathSeparator)): // a name has none of these
		if p.graph, err = pipefile.Load(t.term, arg); err != nil {
			return err
		}
		p.Name = p.graph.Name
	}
	return t.withLog(c, func(ctx context.Context, cluster client.Cluster) error {
		p.Cluster = cluster
		return do(ctx, p)
	})
}

// options returns what the engine needs to open the pipeline. A command that calls it should have the
// flags of remote.Cluster.AddRegistryFlags.
//
// For a name it reads the file that the workers have reported, if that is here too and has their version.
func (p *pipeline) options(ctx context.Context) (o engine.Options, err error) {
	t := p.target
	registry, err := t.cluster.Registry(p.Cluster)
	if err != nil {
		return o, err
	}
	o = engine.Options{
		Graph: p.graph, Cluster: p.Cluster, Principal: t.cluster.Security.Principal(), Logger: t.term.Logger(), Services: launch.Services{registry},
	}
	if o.Graph != nil {
		o.Graph = engine.GraphForPositions(ctx, o)
		return o, nil
	}
	ran, err := engine.Observe(p.Name).Overview(ctx, p.Cluster)
	if err != nil {
		return o, err
	}
	place := "in place of the name"
	if p.fileFlag != "" {
		place = "with " + p.fileFlag
	}
	needsFile := func(why string) (engine.Options, error) {
		return o, fmt.Errorf("this needs the file of pipeline %s, and %s: give the file %s, and use your own build if it has additions in Go", p.Name, why, place)
	}
	if ran.File == "" {
		return needsFile("its workers have not reported one")
	}
	if info, err := os.Stat(ran.File); err != nil || !info.Mode().IsRegular() {
		return needsFile(ran.File + " is not here")
	}
	// The path comes from the log, so no error may quote what it leads to.
	if o.Graph, err = pipefile.Load(t.term, ran.File); err != nil || o.Graph.Name != p.Name {
		return needsFile(ran.File + " is not valid here, or is another pipeline's")
	}
	o.Graph, o.Dir = engine.GraphForPositions(ctx, o), ran.Dir
	if engine.Version(o.Graph) != ran.Version {
		return o, fmt.Errorf("this needs the file of pipeline %s, and %s is not the version that has run: %sgive the file of version %s %s, or deploy the edit first",
			p.Name, ran.File, variablesAdvice(o.Graph), ran.Version, place)
	}
	return o, nil
}

// variablesAdvice begins the advice for a file that may differ only by its environment. It is empty if that has no variables.
func variablesAdvice(g *dsl.Graph) string {
	if len(g.Variables) == 0 {
		return ""
	}
	return fmt.Sprintf("if it is unchanged, give its variables (%s) the values that the workers have; otherwise ", strings.Join(g.Variables, ", "))
}
