package pipecmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/nodecmd"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/run/launch"
	"github.com/millrace/millrace/operators/spec"
)

// checker finds the errors and warnings of a pipeline that its file alone does not show. copies are the topics of its
// copied tables, and lines are for people to read.
type checker func(g *dsl.Graph, copies []string) (errs, warnings spec.Errors, lines []string)

// connectFlags is lint's --connect, with the flags that name a schema registry.
type connectFlags struct {
	connect bool
	data    string
	remote  *remote.Cluster
}

func (f *connectFlags) add(c *cobra.Command) {
	c.Flags().BoolVar(&f.connect, "connect", false, "also check the databases, buckets and schemas of sources and sinks")
	c.Flags().StringVar(&f.data, "data", "", "with --connect: the directory of a stopped node, for its topics and schema registry")
	c.Flags().StringVarP(&f.remote.Brokers, "brokers", "b", "", "with --connect: the brokers (host:port,...), for their topics and schema registry")
	f.remote.Security.AddFlags(c)
	f.remote.AddRegistryFlags(c)
	f.remote.AddExplicitProfileFlag(c)
}

// with calls do with the checker that the flags ask for, or with nil.
func (f *connectFlags) with(c *cobra.Command, t *term.Terminal, do func(checker) error) error {
	named, err := f.remote.NamedRegistry()
	onLog := func(ctx context.Context, cluster client.Cluster) error {
		registry, err := f.remote.Registry(cluster)
		if err != nil {
			return err
		}
		return do(withTopics(ctx, engine.Options{Cluster: cluster, Logger: t.Logger(), Principal: f.remote.Security.Principal()}, connecting(ctx, t, registry)))
	}
	switch {
	case err != nil:
		return err
	case !f.connect && (named != nil || f.data != "" || f.remote.Brokers != ""):
		return term.Usagef("--brokers, --data and --registry need --connect")
	case !f.connect:
		return do(nil)
	case f.remote.Brokers != "":
		return f.remote.WithConnection(c, func(ctx context.Context, conn *client.Connection) error { return onLog(ctx, conn.Cluster()) })
	case f.data != "":
		return nodecmd.WithReadOnlyLog(c.Context(), f.data, nil, t.Logger(), onLog)
	case named != nil:
		return do(connecting(c.Context(), t, named))
	}
	return do(connecting(c.Context(), t, noRegistry{}))
}

func connecting(ctx context.Context, t *term.Terminal, registry codec.Registry) checker {
	return func(g *dsl.Graph, _ []string) (errs, warnings spec.Errors, _ []string) {
		for _, f := range engine.Check(ctx, engine.Options{Graph: g, Logger: t.Logger(), Services: launch.Services{registry}}) {
			e := spec.Errorf(f.Node.Pos, "setup", "%s %s: %s", f.Node.Kind, f.Node.Name, f.Problem)
			e.Hint = f.Fix
			switch {
			case strings.Contains(f.Problem, errNoRegistry.Error()):
				e.Hint = "name the registry with --registry, --brokers or --data"
				warnings = append(warnings, e)
				continue
			case f.Outage:
				e.Rule, e.Hint = "unreachable", "check the address, and that the server runs"
			}
			errs = append(errs, e)
		}
		return errs, warnings, nil
	}
}

// withTopics adds the findings about the pipeline's topics to a checker.
func withTopics(ctx context.Context, o engine.Options, check checker) checker {
	c := client.New(o.Cluster, client.Options{Logger: o.Logger})
	return func(g *dsl.Graph, copies []string) (errs, warnings spec.Errors, lines []string) {
		errs, warnings, _ = check(g, copies)
		ctx, cancel := context.WithTimeout(ctx, topicsTimeout)
		defer cancel()
		for _, f := range outputs.CheckTopics(ctx, c, g) {
			e := spec.Errorf(f.Sink.Pos, f.Rule, "sink %s: %s", f.Sink.Name, f.Problem)
			e.Hint = f.Fix
			if f.Refuses {
				errs = append(errs, e)
			} else {
				warnings = append(warnings, e)
			}
		}
		o.Graph = g
		survey, err := engine.SurveyTopics(ctx, o, copies...)
		lines, texts := describeMissing(survey)
		if err != nil {
			texts = append(texts, "the pipeline's topics were not checked: "+err.Error())
		}
		for _, text := range append(texts, survey.Warnings...) {
			warnings = append(warnings, spec.Errorf(spec.Pos{File: g.Path, Line: 1, Col: 1}, "topic-settings", "%s", text))
		}
		return errs, warnings, lines
	}
}

// describeMissing returns the commands that create the missing topics, and warnings for those that a run could not create.
func describeMissing(survey engine.TopicSurvey) (lines, warnings []string) {
	var denied []string
	for _, m := range survey.Missing {
		line, configs := "  millrace topic create "+m.Name, map[string]string{}
		if m.Partitions > 0 {
			line += fmt.Sprint(" -p ", m.Partitions)
		}
		maps.Copy(configs, m.Configs)
		maps.Copy(configs, m.Tuning)
		for _, name := range slices.Sorted(maps.Keys(configs)) {
			line += " -c " + name + "=" + configs[name]
		}
		if m.Family {
			line += "  # for each further topic that rows choose"
		}
		lines = append(lines, line)
		switch {
		case m.Refusal == nil:
		case !errors.Is(m.Refusal, client.ErrNotAuthorized):
			warnings = append(warnings, "the cluster would refuse to "+m.Refusal.Error())
		case !m.Family: // the survey warns of it
			denied = append(denied, m.Name)
		}
	}
	if denied != nil {
		warnings = append(warnings, "this user may not create "+strings.Join(denied, ", ")+"; create them as listed, or grant create")
	}
	if lines != nil {
		lines = slices.Insert(lines, 0, "missing topics, which the pipeline creates if it may:")
	}
	return lines, warnings
}

// topicsTimeout bounds the look at a pipeline's topics.
const topicsTimeout = 30 * time.Second

var errNoRegistry = connectors.Transient(errors.New("its schemas were not checked"))

// noRegistry stands for a registry that the command line has not named.
type noRegistry struct{}

func (noRegistry) Schema(context.Context, codec.SchemaID) (*codec.Schema, error) {
	return nil, errNoRegistry
}

func (noRegistry) Version(context.Context, string, int) (*codec.Schema, error) {
	return nil, errNoRegistry
}

func (noRegistry) Versions(context.Context, string) ([]*codec.Schema, error) {
	return nil, errNoRegistry
}

func (noRegistry) Register(context.Context, string, string, string) (*codec.Schema, error) {
	return nil, errNoRegistry
}

func (noRegistry) Compatible(context.Context, string, string, string) error { return errNoRegistry }
