package clickhouse

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/connectors"
)

// earlierResults implements connectors.OutboxPlan.EarlierResults. The server keeps no record of a row's writer, so any
// row counts.
func (t *target) earlierResults(ctx context.Context, env connectors.Env) (*connectors.EarlierResults, error) {
	c, err := t.connect(env)
	if err != nil {
		return nil, err
	}
	defer c.close()
	table, err := findTable(ctx, c, t.table)
	if err != nil || table == nil {
		return nil, err
	}
	from := t.table.SQL()
	if t.rows.Changes { // deleted rows do not count
		from += " FINAL"
	}
	rows, err := query[struct{}](ctx, c, "SELECT 1 FROM "+from+" LIMIT 1")
	if denied := exceptionOf(err, codeDenied); denied != nil {
		return nil, fault(fmt.Sprintf("grant SELECT on %s to the user in the url", t.table), "%s", denied.Problem)
	}
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	remedy := "truncate the table"
	if len(table.Views) > 0 {
		remedy += " and the targets of its materialized views"
	}
	return &connectors.EarlierResults{Target: "table " + t.table.String(), Remedy: remedy}, nil
}
