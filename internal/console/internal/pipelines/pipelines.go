// Package pipelines is the console's /v1/pipelines. It shows the pipelines of this process in
// full, and those that run elsewhere as far as the log knows them.
package pipelines

import (
	"net/http"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// lookupTimeout bounds one round of requests to the log, so that a dead node cannot freeze a page.
const lookupTimeout = 5 * time.Second

// Resource serves pipelines. It is safe for concurrent use once its fields are set.
type Resource struct {
	// Server means that this process will have no pipeline of its own.
	Server bool
	// Cluster returns the log with the rights of this process, or nil while it starts.
	Cluster func() client.Cluster

	locals  locals
	surveys surveys
}

// Pipeline is the JSON of a pipeline's state.
type Pipeline = pipeview.Pipeline

// Show makes p a local pipeline, and records its rates until ended is called. It replaces the one of
// the same name or, if alone, all others.
func (s *Resource) Show(g *dsl.Graph, p *engine.Pipeline, alone bool) (ended func()) {
	r := newRun(g, p, s.Cluster)
	s.locals.put(r, alone)
	return r.record()
}

// Remove forgets a local pipeline.
func (s *Resource) Remove(name string) { s.locals.remove(name) }

// Routes returns the resource's operations.
func (s *Resource) Routes() []api.Route {
	return []api.Route{
		{Pattern: "GET /v1/events", Handle: s.watchList},
		{Pattern: "GET /v1/pipelines", Handle: func(r *api.Request) (any, error) { return s.list(r.Context(), r), nil }},
		{Pattern: "GET /v1/pipelines/{name}", Handle: func(r *api.Request) (any, error) { return s.get(r.Context(), r) }},
		{Pattern: "GET /v1/pipelines/{name}/events", Handle: s.watch},
		{Pattern: "GET /v1/pipelines/{name}/graph", Handle: s.graph},
		{Pattern: "GET /v1/pipelines/{name}/outputs", Handle: s.outputs},
		{Pattern: "GET /v1/pipelines/{name}/results/{node}", Handle: s.results},
		{Pattern: "GET /v1/pipelines/{name}/rejected", Handle: s.rejected},
		{Pattern: "POST /v1/pipelines/{name}/pause", Handle: pause},
		{Pattern: "POST /v1/pipelines/{name}/resume", Handle: resume},
		s.tableRoute("GET /v1/pipelines/{name}/metrics", scrapeTables),
		s.tableRoute("GET /v1/pipelines/{name}/tables", listTables),
		s.tableRoute("GET /v1/pipelines/{name}/tables/{table}", queryTable),
		s.tableRoute("GET /v1/pipelines/{name}/tables/{table}/{key}", getKey), // see FoldKey
	}
}

func (s *Resource) graph(r *api.Request) (any, error) {
	local, err := s.readable(r)
	if err != nil {
		return nil, err
	}
	return local.describeGraph(), nil
}

func (s *Resource) results(r *api.Request) (any, error) {
	local, err := s.readable(r)
	if err != nil {
		return nil, err
	}
	n, err := local.resultsNode(r.PathValue("node"))
	if err != nil {
		return nil, err
	}
	sample, _ := local.pipeline.Monitor().Results(n, 0)
	return newRows(sample), nil
}

// local returns the pipeline that r names if it belongs to this process, or nil.
func (s *Resource) local(r *api.Request) *run { return s.locals.get(r.PathValue("name")) }

// readable is local for a caller who wants rows or YAML.
func (s *Resource) readable(r *api.Request) (*run, error) {
	local := s.local(r)
	if local == nil {
		return nil, api.Errorf(http.StatusNotFound, "pipeline %.100q does not run in this process; open the console of its millrace run", r.PathValue("name"))
	}
	return local, mayRead(r.Context(), r, local)
}

// last returns the last n elements of s, or all if it has fewer.
func last[T any](s []T, n int) []T { return s[max(0, len(s)-n):] }
