package pipelines

import (
	"errors"
	"net/http"
	"net/url"
	"slices"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// Tables is the JSON of what a pipeline serves by key.
type Tables struct {
	Tables []pipeview.Table `json:"tables"`
}

// tableErrors gives each of the engine's errors a status and a code.
var tableErrors = map[error]api.Problem{
	engine.ErrUnknownTable: {Status: http.StatusNotFound, Code: "unknown_table"},
	engine.ErrNotReadable:  {Status: http.StatusBadRequest, Code: "not_a_table"},
	engine.ErrBadKey:       {Status: http.StatusBadRequest, Code: "invalid_key"},
	engine.ErrBadCursor:    {Status: http.StatusBadRequest, Code: "invalid_cursor"},
	engine.ErrBusy:         {Status: http.StatusTooManyRequests, Code: "busy"},
	engine.ErrUnavailable:  {Status: http.StatusServiceUnavailable, Code: "unavailable"},

	engine.ErrNoMetrics:     {Status: http.StatusUnprocessableEntity, Code: "no_metrics"},
	engine.ErrTooManySeries: {Status: http.StatusUnprocessableEntity, Code: "too_many_series"},
}

// tableRoute returns a route that serves the local pipeline to those who can read its state.
func (s *Resource) tableRoute(pattern string, handle func(*api.Request, *engine.Pipeline) (any, error)) api.Route {
	return api.Route{Pattern: pattern, Readers: true, Handle: func(r *api.Request) (any, error) {
		local := s.local(r)
		if local == nil {
			return nil, s.notHere(r)
		}
		if err := mayReadState(r.Context(), r, local.graph); err != nil {
			return nil, err
		}
		result, err := handle(r, local.pipeline)
		if err != nil {
			return nil, local.tableProblem(r, err)
		}
		return result, nil
	}}
}

func listTables(_ *api.Request, p *engine.Pipeline) (any, error) {
	list := Tables{Tables: []pipeview.Table{}}
	for _, t := range p.Tables() {
		list.Tables = append(list.Tables, pipeview.Table{Name: t.Name, Key: newColumns(t.Key), Columns: newColumns(t.Columns), Windows: t.Windows, Unique: t.Unique, Metrics: t.Metrics})
	}
	return list, nil
}

// queryTable serves a page of a scan, or a key that a path cannot hold.
func queryTable(r *api.Request, p *engine.Pipeline) (any, error) {
	query := r.URL.Query()
	if query.Has("key") {
		if err := checkQuery(r, "key"); err != nil {
			return nil, err
		}
		key, err := keyInJSON(query.Get("key"))
		if err != nil {
			return nil, err
		}
		return lookUp(r, p, key)
	}
	if err := checkQuery(r, "cursor", "limit"); err != nil {
		return nil, err
	}
	limit, err := r.Int("limit", engine.DefaultPageRows, 1, engine.MaxPageRows)
	if err != nil {
		return nil, err
	}
	page, err := p.Scan(r.Context(), r.PathValue("table"), query.Get("cursor"), int(limit))
	return pipeview.TableRows{Epoch: page.Epoch, Rows: page.Rows, Next: page.Next, Truncated: page.Truncated}, refer(r, err, query)
}

func getKey(r *api.Request, p *engine.Pipeline) (any, error) {
	if r.URL.RawQuery != "" || r.URL.ForceQuery {
		return nil, api.Codef(http.StatusBadRequest, "invalid_key", "a key in the path takes no parameters; write a ? in the key as %%3F")
	}
	t, err := p.Table(r.PathValue("table"))
	if err != nil {
		return nil, err
	}
	return lookUp(r, p, keyInPath(r.Context(), len(t.Key)))
}

func lookUp(r *api.Request, p *engine.Pipeline, key []engine.KeyValue) (any, error) {
	name := r.PathValue("table")
	found, err := p.Get(r.Context(), name, key...)
	if err == nil && len(found.Rows) == 0 {
		absent := api.Codef(http.StatusNotFound, "key_not_found", "%s has no rows for this key at epoch %d", name, found.Epoch)
		absent.Epoch = &found.Epoch
		return nil, absent
	}
	return pipeview.TableRows{Epoch: found.Epoch, Rows: found.Rows, Truncated: found.Truncated}, refer(r, err, url.Values{"key": {pipeview.KeyAsJSON(key)}})
}

// checkQuery refuses other parameters. A misspelt key would otherwise get the rows of other keys.
func checkQuery(r *api.Request, allowed ...string) error {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return api.Errorf(http.StatusBadRequest, "invalid query: %.100s; percent-encode its values", err)
	}
	for name, values := range query {
		if !slices.Contains(allowed, name) || len(values) > 1 {
			return api.Errorf(http.StatusBadRequest, "unexpected parameter %.40q: give key, or cursor and limit, each at most once", name)
		}
	}
	return nil
}

// tableProblem returns the response to a failed read of a table.
func (local *run) tableProblem(r *api.Request, err error) error {
	failed, ok := errors.AsType[*engine.TableError](err)
	switch {
	case errors.As(err, new(*api.Problem)):
		return err
	case r.Context().Err() != nil:
		return api.Codef(http.StatusGatewayTimeout, "timeout", "pipeline %s did not finish an epoch in time; try again, and check that its log and sinks are up", local.graph.Name)
	case !ok:
		return api.Errorf(http.StatusInternalServerError, "%s", local.graph.Hide(err.Error()))
	case failed.Status == engine.StatusStandby:
		return askWorker(http.StatusServiceUnavailable, "standby", "this worker is a standby of pipeline "+local.graph.Name, activeWorker(r))
	}
	kind := tableErrors[failed.Kind]
	return api.Codef(kind.Status, kind.Code, "%s", local.graph.Hide(failed.Error()))
}
