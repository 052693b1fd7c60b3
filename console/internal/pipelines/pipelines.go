// Package pipelines is the console's /v1/pipelines. It shows the pipeline of this process in
// full, and those that run elsewhere as far as the log knows them.
package pipelines

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/millrace/millrace/console/internal/api"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/pipeview"
	"github.com/millrace/millrace/log/client"
)

// lookupTimeout bounds one round of requests to the log, so that a dead node cannot freeze a page.
const lookupTimeout = 5 * time.Second

// Resource serves pipelines. It is safe for concurrent use once its fields are set.
type Resource struct {
	// Remote also lists the pipelines that use the log from other processes.
	Remote bool
	// Cluster returns the log with the rights of this process, or nil while it starts.
	Cluster func() client.Cluster

	locals  locals
	surveys surveys
}

// Pipeline is the JSON of a pipeline's state.
type Pipeline = pipeview.Pipeline

// List is the JSON of all pipelines.
type List struct {
	Pipelines []Pipeline `json:"pipelines"`
	Warning   string     `json:"warning,omitempty"`
}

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
		{Pattern: "GET /v1/pipelines/{name}/results/{node}", Handle: s.results},
		{Pattern: "GET /v1/pipelines/{name}/rejected", Handle: s.rejected},
		s.tableRoute("GET /v1/pipelines/{name}/tables", listTables),
		s.tableRoute("GET /v1/pipelines/{name}/tables/{table}", queryTable),
		s.tableRoute("GET /v1/pipelines/{name}/tables/{table}/{key}", getKey), // see FoldKey
	}
}

// list returns the pipelines that the caller can describe. Trouble with the log is only a warning.
func (s *Resource) list(ctx context.Context, r *api.Request) List {
	list := List{Pipelines: []Pipeline{}}
	add := func(p Pipeline) {
		p.History, p.Nodes, p.Edges, p.Shards = last(p.History, listPoints), nil, nil, nil
		list.Pipelines = append(list.Pipelines, p)
	}
	for _, local := range s.locals.all() {
		if p, err := local.describeFor(ctx, r); err == nil {
			add(p)
		} else if !denied(err) {
			list.Warning = err.Error()
		}
	}
	remote, err := s.remote(ctx, r)
	if err != nil {
		list.Warning = "the list may be incomplete: " + err.Error()
	}
	for _, p := range remote {
		if s.locals.get(p.Name) == nil {
			add(p)
		}
	}
	return list
}

func (s *Resource) get(ctx context.Context, r *api.Request) (Pipeline, error) {
	if local := s.local(r); local != nil {
		return local.describeFor(ctx, r)
	}
	name := r.PathValue("name")
	remote, err := s.remote(ctx, r)
	if i := slices.IndexFunc(remote, func(p Pipeline) bool { return p.Name == name }); i >= 0 {
		return remote[i], nil
	}
	if err == nil {
		err = api.Errorf(http.StatusNotFound, "unknown pipeline %.100q; see the list of pipelines", name)
	}
	return Pipeline{}, err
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

func (s *Resource) rejected(r *api.Request) (any, error) {
	local, err := s.readable(r)
	if err != nil {
		return nil, err
	}
	return newRejected(local.pipeline.Monitor().Rejected(0)), nil
}

// local returns the pipeline that r names if it belongs to this process, or nil.
func (s *Resource) local(r *api.Request) *run { return s.locals.get(r.PathValue("name")) }

// readable is local for a caller who wants rows or YAML.
func (s *Resource) readable(r *api.Request) (*run, error) {
	local := s.local(r)
	if local == nil {
		return nil, api.Errorf(http.StatusNotFound, "pipeline %.100q does not run in this process; open the console of its millrace run", r.PathValue("name"))
	}
	return local, mayRead(r.Context(), r, local.graph)
}

func (s *Resource) remote(ctx context.Context, r *api.Request) ([]Pipeline, error) {
	if !s.Remote {
		return nil, nil
	}
	return s.surveys.get(ctx, r)
}

// last returns the last n elements of s, or all if it has fewer.
func last[T any](s []T, n int) []T { return s[max(0, len(s)-n):] }
