package clickhouse

import (
	"context"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connectors"
)

// verify implements connectors.OutboxPlan.Verify. The server keeps no position, so only the table's identity shows.
func (t *target) verify(ctx context.Context, env connectors.Env, d connectors.Delivered) (f connectors.Finding, _ error) {
	if !d.HasRows() && !t.create {
		return f, nil
	}
	c, err := t.connect(env)
	if err != nil {
		return f, err
	}
	defer c.close()
	table, err := findTable(ctx, c, t.table)
	if err != nil {
		return f, err
	}
	if !d.HasRows() {
		return connectors.Finding{Behind: table == nil}, nil // an empty delivery creates it
	}
	f.Verdict = t.compare(table, d.Target)
	if !f.Broken {
		f.Target = table.identity()
	}
	return f, nil
}

// compare returns the verdict on a table that has got rows. was is its identity, if that is known.
func (t *target) compare(now *table, was string) connectors.Verdict {
	const causes = "was dropped or renamed, or the url names another server"
	switch {
	case now == nil: // without its identity, a new table would pass for it
		return connectors.Verdict{Broken: true, Reversible: was != "", Reason: fmt.Sprintf("%s %s", t.table, causes)}
	case was != "" && was != now.identity():
		return connectors.Verdict{Broken: true, Reversible: true, Reason: fmt.Sprintf("%s is not the table that the sink has written to: that one %s", t.table, causes)}
	}
	return connectors.Verdict{}
}

// identity tells a table from another of its name. The servers behind one url can each have a UUID of their
// own for the same rows.
func (t *table) identity() string {
	if strings.HasPrefix(t.Engine, "Replicated") || !strings.HasSuffix(t.Engine, "MergeTree") {
		return t.Engine
	}
	return t.UUID
}
