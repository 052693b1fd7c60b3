package pipecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cli/internal/memory"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/cli/internal/watch"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/run/launch"
	"github.com/millrace/millrace/internal/run/pipeview"
	"github.com/millrace/millrace/internal/text/style"
)

// outcome is how one execution of a pipeline has ended.
type outcome struct {
	err     error
	opened  bool // its sources and sinks were opened
	started bool // it read or committed something
	backlog bool // rows of a sink still wait in the log
}

// execute runs one pipeline until it ends or ctx does, and prints its summary. A failure is in the log too.
func (r *runner) execute(ctx context.Context, v *version, subjects *watch.Subjects) outcome {
	unopened := func(err error) outcome {
		if ctx.Err() != nil {
			return outcome{}
		}
		r.record(ctx, v.name, err)
		return outcome{err: err}
	}
	cluster, hangUp, err := r.dial(ctx)
	if err != nil {
		return unopened(err)
	}
	defer hangUp()
	worker, err := launch.ClaimWorker(v.graph, r.flags.data, r.flags.worker, func(notice string) { r.term.Warn("notice", r.about(v.name, notice)) })
	if err != nil {
		return unopened(err)
	}
	defer worker.Release()
	o := r.engineOptions(v)
	o.Cluster, o.Worker = cluster, worker.Name
	services, err := r.services(o, subjects)
	if err != nil {
		return unopened(err)
	}
	comparison := &dbcopy.Comparison{}
	if r.flags.compare {
		services = append(services, comparison)
	}
	o.Services = services
	o.Graph = engine.GraphForPositions(ctx, o)
	share := r.joinMemory(v.graph.Options)
	defer share.Leave()
	o.StateBudget = share.Budget
	if r.temporary {
		defer r.appended.Track(v.graph)()
	}
	p, err := engine.Open(o)
	if err != nil {
		return outcome{err: err}
	}
	share.Follow(func() int64 { return pipeview.RowsRead(p.Stats()) })
	if r.flags.compare {
		return r.compare(ctx, p, comparison, func(ctx context.Context) outcome { return r.drive(ctx, o, p, worker) })
	}
	return r.drive(ctx, o, p, worker)
}

// joinMemory gives a pipeline its part of the process's memory.
func (r *runner) joinMemory(o dsl.Options) *memory.Member {
	if o.StateMemoryUnset {
		return r.memory.JoinDefault(o.StateMemory)
	}
	return r.memory.Join(o.StateMemory)
}

// drive runs an open pipeline in view of the terminal and the console, and closes it.
func (r *runner) drive(ctx context.Context, o engine.Options, p *engine.Pipeline, worker *launch.Worker) outcome {
	f := r.flags
	g := o.Graph
	began := time.Now()
	ended := r.admin.Show(g, p)
	announced := r.announce(g, p, worker.Name)
	stopProgress := showProgress(r.term, p, began, f.quiet || f.folder)
	err := worker.Explain(p.Run(ctx))
	stopProgress()
	shared := announced()
	ended()
	err = errors.Join(err, p.Close())
	stats := p.Stats()
	result := outcome{
		err: err, opened: true, started: stats.Commits > 0 || pipeview.RowsRead(stats) > 0,
		backlog: slices.ContainsFunc(stats.Nodes, func(n engine.NodeStats) bool { return n.Kind == dsl.Sink && n.Remote.BacklogBytes > 0 }),
	}
	if f.quiet || err != nil && !result.started {
		return result
	}
	var why []string
	if shared {
		why = []string{fmt.Sprintf("these are the counts of worker %s alone; `millrace pipeline status %s` shows all workers", worker.Name, g.Name)}
	} else if err == nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
		defer cancel()
		why = explainNoOutput(ctx, g, stats, o.Cluster, f.remote.Brokers != "")
	}
	printSummary(r.term, g, stats, time.Since(began), why, f.folder)
	r.summarized.Store(true)
	return result
}

// engineOptions returns the options of a version, except those of its worker and its services.
func (r *runner) engineOptions(v *version) engine.Options {
	f := r.flags
	var stdout io.Writer = r.term
	if f.folder && r.term.OutIsTerminal() {
		stdout = &labelled{term: r.term, label: style.Faint(v.name + " | ")}
	}
	policy := *v.policy
	policy.Beside = *r.names.Load()
	return engine.Options{
		Graph: v.graph, Cluster: r.cluster, StateDir: launch.StateDir(f.data, v.graph), Stdout: stdout, Console: r.admin.Address(),
		Principal: f.principal(), Parallelism: f.parallelism, Epoch: f.epoch, SessionTimeout: f.session, AtLeastOnce: f.state.atLeastOnce,
		File: v.absolute, State: &policy, Logger: r.term.Logger(), TracerProvider: r.tracing,
	}
}

// services returns what the process offers to a pipeline's connectors. subjects, unless nil, notes the schemas that they register.
func (r *runner) services(o engine.Options, subjects *watch.Subjects) (launch.Services, error) {
	registry, err := r.flags.remote.Registry(o.Cluster)
	if subjects != nil {
		subjects.Registry, registry = registry, subjects
	}
	if r.temporary {
		return launch.Services{registry, connectors.TemporaryLog{}}, err
	}
	return launch.Services{registry}, err
}

// recordTimeout bounds the report of a failure to the log, which may itself be what has failed.
const recordTimeout = 5 * time.Second

// record writes a failure that no worker has seen to the log, for consoles and `pipeline list`. nil withdraws a refusal.
func (r *runner) record(ctx context.Context, pipeline string, failure error) {
	if pipeline == "" {
		return
	}
	if a, ok := errors.AsType[advisedError](failure); ok {
		failure = advisedError{errors.New(r.term.Redact(a.Error())), r.term.Redact(a.advice)}
	} else if failure != nil {
		failure = errors.New(r.term.Redact(failure.Error()))
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	if err := engine.ReportFailure(ctx, r.cluster, pipeline, failure); err != nil {
		r.term.Logger().Info("could not write the pipeline's status to the log", "pipeline", pipeline, "error", err)
	}
}

// advisedError is an error with advice that the status shows only while the error applies.
type advisedError struct {
	error
	advice string
}

// Advice is for engine.ReportFailure.
func (e advisedError) Advice() string { return e.advice }

// about names the pipeline in a message, if the process can have several.
func (r *runner) about(pipeline, text string) string {
	if r.flags.folder {
		return pipeline + ": " + text
	}
	return text
}

// labelled is standard output with a label before each line. Sinks write whole lines.
type labelled struct {
	term  *term.Terminal
	label style.Span
}

func (w *labelled) Write(b []byte) (int, error) {
	return len(b), w.WriteSpans([]style.Span{{Text: string(b)}})
}

// WriteSpans implements style.Writer.
func (w *labelled) WriteSpans(spans []style.Span) error {
	return w.term.WriteSpans(labelLines(w.label, spans))
}

// labelLines puts a label before each line of spans.
func labelLines(label style.Span, spans []style.Span) (all []style.Span) {
	atStart := true
	for _, span := range spans {
		for line := range strings.Lines(span.Text) {
			if atStart {
				all = append(all, label)
			}
			span.Text, atStart = line, strings.HasSuffix(line, "\n")
			all = append(all, span)
		}
	}
	return all
}
