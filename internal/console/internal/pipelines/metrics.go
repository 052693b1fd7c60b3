package pipelines

import (
	"net/http"
	"net/url"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
)

// The limits of a scrape. Prometheus keeps every series in memory, so a table of users must not get there by mistake.
const (
	defaultSeries = 10_000
	maxSeries     = 1_000_000
)

// scrapeTables serves tables to Prometheus.
func scrapeTables(r *api.Request, p *engine.Pipeline) (any, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	query.Del("limit")
	if err != nil || len(query) != 1 || !query.Has("table") {
		return nil, api.Errorf(http.StatusBadRequest, "give table=NAME for each table, and no other parameter than limit; /v1/pipelines/%s/tables lists the tables", r.PathValue("name"))
	}
	limit, err := r.Int("limit", defaultSeries, 1, maxSeries)
	if err != nil {
		return nil, err
	}
	text, err := p.TableMetrics(r.Context(), query["table"], int(limit))
	return api.Metrics(text), err
}
