package consoletest

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"

	// Register the verbs that tests use.
	_ "github.com/millrace/millrace/connectors/generate"
	_ "github.com/millrace/millrace/connectors/stdout"
	_ "github.com/millrace/millrace/connectors/topic"
	_ "github.com/millrace/millrace/operators/builtin"
)

// Secret is the value of every environment variable in a pipeline.
const Secret = "swordfish"

// Run runs a pipeline in the console until stop is called or the test ends.
func (s *Server) Run(yaml string) (stop func()) { return s.run(yaml, s.Console.Show) }

// RunBeside is Run that leaves the console's other pipelines in place.
func (s *Server) RunBeside(yaml string) (stop func()) { return s.run(yaml, s.Console.Add) }

// RunElsewhere is Run for a pipeline that the console knows only from the log.
func (s *Server) RunElsewhere(yaml string) (stop func()) {
	return s.run(yaml, func(*dsl.Graph, *engine.Pipeline) func() { return func() {} })
}

func (s *Server) run(yaml string, show func(*dsl.Graph, *engine.Pipeline) func()) (stop func()) {
	s.t.Helper()
	g, err := dsl.Parse("test.yaml", []byte(yaml), dsl.Catalog{Getenv: func(string) (string, bool) { return Secret, true }})
	must(s.t, err)
	p, err := engine.Open(engine.Options{
		Graph: g, Cluster: s.Cluster, StateDir: s.t.TempDir(), Stdout: io.Discard, Services: s.Services,
		Parallelism: 1, Epoch: 20 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	})
	must(s.t, err)
	ctx, cancel := context.WithCancel(s.t.Context())
	ended := show(g, p)
	var running sync.WaitGroup
	running.Go(func() {
		defer ended()
		_ = p.Run(ctx) // the console shows the error
		_ = p.Close()
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	s.t.Cleanup(stop)
	return stop
}
