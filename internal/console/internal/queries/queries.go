// Package queries serves /v1/query, and runs the queries of PostgreSQL's clients. It decides who waits and what a query can cost;
// package ask decides what it means.
package queries

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/logpipe"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/question"
)

// Resource is the routes of queries.
type Resource struct {
	// Runner is nil if queries are off.
	Runner *Runner
	// TableTopics returns the topics that a read token needs for a source, or nil if it cannot query that source.
	TableTopics func(source string) []string
	// Tables returns those sources by the names of their sinks.
	Tables func() []string
	// Cluster returns the log with the rights of the process.
	Cluster func() client.Cluster
}

// Visitor is who sends a query.
type Visitor struct {
	api.Viewer
	Reader bool // it holds a read token
	// These have its rights. Registry may be nil.
	Cluster  client.Cluster
	Registry codec.Registry
}

// query is a request that is ready to run.
type query struct {
	user    string // with whom it shares turns
	visitor api.Viewer
	job     job
	sources []string // each a topic or PIPELINE:NAME, if it is valid
	access  logpipe.Access
	light   *lightKind // nil if it needs a slot

	arrived time.Time
	maxAge  time.Duration // by how much its answer may be older than that
}

// Routes returns a route for each format, and that of the names.
func (s *Resource) Routes() (routes []api.Route) {
	for extension := range contentTypes {
		routes = append(routes, api.Route{Pattern: "GET /v1/query" + extension, Readers: pastes[extension] == nil, Handle: func(r *api.Request) (any, error) {
			q, err := s.prepare(r, extension)
			if err != nil {
				return nil, err
			}
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodHead { // given a length, DuckDB would ask for several ranges
					q.describe(w.Header())
				} else if err := s.Runner.serve(r.Context(), w, q); err != nil {
					api.Fail(w, err)
				}
			}), nil
		}})
	}
	return append(routes, api.Route{Pattern: "GET /v1/query/names", Handle: names})
}

// prepare makes the checks that need neither the log nor a child.
func (s *Resource) prepare(r *api.Request, extension string) (*query, error) {
	if s.Runner == nil {
		return nil, api.Codef(http.StatusNotImplemented, "queries_off",
			"this console runs no queries, because it has --query-slots 0 or is embedded in another program; ask another console, or use the command millrace query")
	}
	j, err := parseJob(r.URL.RawQuery, extension)
	if err != nil {
		return nil, problemOf(err)
	}
	q := s.newQuery(Visitor{r.Viewer(), r.Reader, r.Cluster, r.Registry()}, j)
	q.maxAge = acceptedAge(r.Header)
	if q.sources, err = sourcesOf(j.Query); err != nil {
		return nil, problemOf(err)
	}
	if r.Reader {
		return q, s.limitToTables(q)
	}
	return q, nil
}

func (s *Resource) newQuery(v Visitor, j job) *query {
	j.Protocol, j.Limits = protocol, s.Runner.Limits
	j.IndexDir = s.Runner.IndexDir
	j.HasRegistry = v.Registry != nil
	if v.Reader {
		j.Readable = append([]string{}, s.Tables()...) // nil would allow all
	}
	access := logpipe.Access{Cluster: v.Cluster, Registry: v.Registry, Transactions: s.Cluster()}
	return &query{user: cmp.Or(v.Principal, v.Host), visitor: v.Viewer, job: j, access: access, arrived: time.Now()}
}

func sourcesOf(q ask.Query) (names []string, _ error) {
	if q.SQL == "" {
		return []string{q.Source}, nil
	}
	statement, err := ask.Parse(q)
	if err != nil {
		return nil, err
	}
	for _, source := range statement.Sources() {
		names = append(names, source.Name)
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), nil
}

// limitToTables sets the topics of a query with a read token.
func (s *Resource) limitToTables(q *query) error {
	// A table's records include rows that it no longer has. A schema can make a query skip or quote them, and
	// a skew can end it before their successors.
	history := q.job.Query.Records || q.job.Query.Schema != nil || q.job.Query.Skew != ""
	q.access.Topics = []string{} // nil would allow all
	for _, source := range q.sources {
		if q.job.Query.SQL != "" {
			source = strings.Replace(source, ".", ":", 1)
		}
		topics := s.TableTopics(source)
		if topics == nil || history {
			return api.Codef(http.StatusForbidden, "forbidden",
				"this token only reads tables: each source must be PIPELINE:SINK for a table that a pipeline of this process writes to a topic, without records, schema or skew; for anything else use the console's own login")
		}
		q.access.Topics = append(q.access.Topics, topics...)
	}
	return nil
}

// key is equal for queries that make the same answer of the same records. That of sinks is the same for all who can
// read their topics. Other topics need further rights, which only the same visitor is sure to have.
func (q *query) key() string {
	text, _ := json.Marshal(q.job) // it has only numbers and text
	if q.job.Statement != nil || slices.ContainsFunc(q.sources, func(source string) bool { return !strings.Contains(source, ":") }) {
		return fmt.Sprintf("%q %s", q.visitor, text)
	}
	return string(text)
}

// acceptedAge returns the max-age of a request's Cache-Control, up to maxAge, or 0.
func acceptedAge(h http.Header) time.Duration {
	for directive := range strings.SplitSeq(strings.ToLower(h.Get("Cache-Control")), ",") {
		if text, ok := strings.CutPrefix(strings.TrimSpace(directive), "max-age="); ok {
			seconds, _ := strconv.ParseUint(text, 10, 16) // 0 if it is no number, and the largest if it is too large
			return min(time.Duration(seconds)*time.Second, maxAge)
		}
	}
	return 0
}

func parseJob(rawQuery, extension string) (job, error) {
	values, err := url.ParseQuery(rawQuery)
	if err != nil {
		return job{}, api.Codef(http.StatusBadRequest, "invalid_query", "invalid query: %.100s; percent-encode its values", err)
	}
	formulas := cmp.Or(values.Get("formulas"), "escape")
	if formulas != "escape" && formulas != "keep" || len(values["formulas"]) > 1 {
		return job{}, &ask.Error{Kind: question.BadQuery, Param: "formulas", At: -1, Message: "give escape or keep, once"}
	}
	values.Del("formulas")
	j := job{Extension: extension, EscapeFormulas: formulas == "escape", Form: values.Get("wording") == "form"}
	if j.Form {
		values.Del("wording")
	}
	if pastes[extension] != nil && values.Has("axes") {
		if json.Unmarshal([]byte(values.Get("axes")), &j.Axes) != nil {
			return job{}, question.Invalid("axes", `give a JSON object such as {"x": "window_start", "y": ["count"], "by": ["city"]}`)
		}
		values.Del("axes")
	}
	j.Query, err = question.ParseValues(values)
	return j, err
}

// statuses has the status of each kind of failed query. The kind itself is the code.
var statuses = map[question.Kind]int{
	question.BadQuery:    http.StatusBadRequest,
	question.NotFound:    http.StatusNotFound,
	question.Forbidden:   http.StatusForbidden,
	question.BadRow:      http.StatusUnprocessableEntity,
	question.OverLimit:   http.StatusUnprocessableEntity,
	question.Unavailable: http.StatusServiceUnavailable,
}

func problemOf(err error) *api.Problem {
	if p, ok := errors.AsType[*api.Problem](err); ok {
		return p
	}
	failed, ok := errors.AsType[*ask.Error](err)
	if !ok {
		return api.Codef(http.StatusInternalServerError, "", "%v", err)
	}
	p := api.Codef(cmp.Or(statuses[failed.Kind], http.StatusInternalServerError), string(failed.Kind), "%v", failed)
	p.Parameter = failed.Param
	return p
}
