package main

import (
	"context"
	"errors"
	"fmt"
	"os"
)

// viewsPerRow makes four million page views of the default -rows.
const viewsPerRow = 4

// pageViews is DuckDB's query for a number of page views. They are sorted by a hundred sites, and nearly each has a
// pair of user and page to itself.
const pageViews = `SELECT i * 100 // %[1]d AS site, (hash(i) %% (%[1]d // 2))::BIGINT AS user_id,
	(hash(i + %[1]d) %% 200)::INTEGER AS region, '/articles/' || hash(i + 2 * %[1]d) %% 5000 AS page,
	(hash(i + 3 * %[1]d) %% 60000)::INTEGER AS stay_ms FROM range(%[1]d) AS numbers(i)`

var (
	topTenQuery = fileQuery{title: "a group for each user and page, top ten",
		sql: "SELECT user_id, page, count(*) AS n, max(stay_ms) AS longest FROM '%s' GROUP BY 1, 2 ORDER BY 3 DESC, 4 DESC, 1, 2 LIMIT 10"}
	distinctQuery = fileQuery{title: "distinct users by region",
		sql: "SELECT region, count(DISTINCT user_id) AS users FROM '%s' GROUP BY 1 ORDER BY 1"}
	oneSiteQuery = fileQuery{title: "a hundredth of a sorted file",
		sql: "SELECT page, count(*) AS n, max(user_id) AS newest, max(stay_ms) AS longest FROM '%s' WHERE site = 42 GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10"}
	regionsQuery = fileQuery{title: "200 groups",
		sql: "SELECT region, count(*) AS n, max(stay_ms) AS longest FROM '%s' GROUP BY 1 ORDER BY 1"}
)

// measureViews gives each side the same SQL over page views in Parquet.
func measureViews(ctx context.Context, l *lab, w work, r *report) error {
	const file = "views.parquet"
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	dir, views := l.newJob(w.name, "").dir, viewsPerRow*l.rows
	defer os.RemoveAll(dir)
	if err := writeFiles(dir, nil); err != nil {
		return err
	}
	if err := runCommand(ctx, l.duckdbCopy(dir, fmt.Sprintf(pageViews, views), file), func() {}); err != nil {
		return err
	}
	title := fmt.Sprint(views, " page views")
	measure := func(figure string, m meter, runs int, queries ...fileQuery) error {
		m.runs = runs
		return l.compareQueries(ctx, w, r, figure+", "+title, dir, file, m, queries...)
	}
	return errors.Join( // short runs scatter more
		measure("processor time", commandTime, 1, topTenQuery, distinctQuery),
		measure("processor time", commandTime, 7, oneSiteQuery),
		measure("memory", peakMemory, queryRuns, regionsQuery))
}
