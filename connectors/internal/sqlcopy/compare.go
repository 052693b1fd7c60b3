package sqlcopy

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// shownKeys is how many keys a comparison names of each kind of difference.
const shownKeys = 3

// compare counts what a merge would change. All rows are missing from a copy that awaits a snapshot.
func (a *attempt) compare(ctx context.Context, j *job, source *dbcopy.Table) error {
	if err := a.flush(ctx); err != nil {
		return err
	}
	c := comparison{conn: a.conn, Difference: dbcopy.Difference{Table: source}}
	if t := j.tableFor(source); t == nil {
		c.Missing = c.number(ctx, "SELECT count(*) FROM "+j.Compared.Name.SQL(a.conn))
	} else {
		c.run(ctx, pair(a.conn, t, j.Compared), j.Compared)
	}
	if c.err == nil {
		a.differences[source.ID], j.Compared = c.Difference, nil
	}
	return c.err
}

// comparison runs queries until one fails.
type comparison struct {
	dbcopy.Difference
	conn Conn
	key  []string // for messages
	err  error
}

func (c *comparison) run(ctx context.Context, p pairing, staging *table) {
	for _, column := range staging.Columns {
		if column.Key {
			c.key = append(c.key, dbcopy.Display(column.Name))
		}
	}
	if c.key == nil { // equal rows count as often as they occur
		const surplus = "SELECT sum(n) FROM (SELECT sum(n) AS n FROM (SELECT %[1]s, 1 AS n FROM %[2]s UNION ALL SELECT %[1]s, -1 FROM %[3]s) a GROUP BY %[1]s) b WHERE n > 0"
		c.Missing = c.number(ctx, fmt.Sprintf(surplus, p.key[0], p.staging, p.copy))
		c.Extra = c.number(ctx, fmt.Sprintf(surplus, p.key[0], p.copy, p.staging))
	} else {
		c.Missing = c.count(ctx, p.key, p.missing(), "is missing")
		c.Extra = c.count(ctx, p.copyKey, p.extra(), "is extra")
	}
	c.Different = c.count(ctx, p.copyKey, p.different(), "differs")
}

// count counts some rows, and notes their first keys.
func (c *comparison) count(ctx context.Context, key []string, from, verdict string) int64 {
	n := c.number(ctx, "SELECT count(*) "+from)
	if n == 0 || c.key == nil {
		return n
	}
	for _, row := range c.query(ctx, fmt.Sprintf("SELECT %s %s ORDER BY %[1]s LIMIT %[3]d", list(key), from, shownKeys)) {
		for i, value := range row {
			row[i] = fmt.Sprintf("%s=%.60s", c.key[i], printable(value))
		}
		c.Keys = append(c.Keys, strings.Join(row, " ")+" "+verdict)
	}
	return n
}

func (c *comparison) number(ctx context.Context, sql string) (n int64) {
	for _, row := range c.query(ctx, sql) {
		n, _ = strconv.ParseInt(row[0], 10, 64) // null is 0
	}
	return n
}

func (c *comparison) query(ctx context.Context, sql string) (rows [][]string) {
	if c.err == nil {
		rows, c.err = c.conn.Query(ctx, sql)
	}
	return rows
}
