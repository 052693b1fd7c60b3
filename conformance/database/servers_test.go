//go:build unix

package database

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// The kinds of server.
const (
	postgres   = "postgres"
	postgres18 = "postgres18"
	mariadb    = "mariadb"
	mysql8     = "mysql8"
)

// server is a database server of any kind. Exactly one of pg and my is set.
type server struct {
	t  *testing.T
	pg *rig.Postgres
	my *rig.MySQL

	connector string // its key in a pipeline
	url       string
	schema    string // that has the tables to compare
}

func startServer(t *testing.T, kind string) *server {
	t.Helper()
	if i := slices.Index([]string{postgres, postgres18}, kind); i >= 0 {
		pg := rig.StartPostgres(t, rig.PostgresVersions[i], "--timezone=UTC")
		return &server{t: t, pg: pg, connector: "postgres", url: pg.URL(), schema: "public"}
	}
	my := rig.StartMySQL(t, map[string]string{mariadb: rig.MariaDB, mysql8: rig.MySQL8}[kind], "--default-time-zone=+00:00")
	return &server{t: t, my: my, connector: "mysql", url: my.URL(), schema: "test"}
}

// choose returns the text for the server's dialect.
func (s *server) choose(forPostgres, forMySQL string) string {
	if s.pg != nil {
		return forPostgres
	}
	return forMySQL
}

func (s *server) quote(name string) string {
	mark := s.choose(`"`, "`")
	return mark + strings.ReplaceAll(name, mark, mark+mark) + mark
}

// rows runs statements in a new session, and returns what they select. PostgreSQL runs them as one transaction.
func (s *server) rows(statements string) ([][]sql.NullString, error) {
	ctx, cancel := context.WithTimeout(context.Background(), testwait.Limit)
	defer cancel()
	if s.pg != nil {
		return postgresRows(ctx, s.pg.URL(), statements)
	}
	return mysqlRows(ctx, s.my.DB, statements)
}

// query is rows as text: lines between the rows, | between the values, and nothing for null.
func (s *server) query(statements string) (string, error) {
	rows, err := s.rows(statements)
	var lines []string
	for _, row := range rows {
		var values []string
		for _, value := range row {
			values = append(values, value.String)
		}
		lines = append(lines, strings.Join(values, "|"))
	}
	return strings.Join(lines, "\n"), err
}

// must runs each argument as a query of its own, and returns the last result.
func (s *server) must(queries ...string) (result string) {
	s.t.Helper()
	for _, statements := range queries {
		var err error
		if result, err = s.query(statements); err != nil {
			s.t.Fatalf("%.500s: %v", statements, err)
		}
	}
	return result
}

// returns reports an error unless a query has this result.
func (s *server) returns(query, want string) error {
	got, err := s.query(query)
	if err == nil && got != want {
		return fmt.Errorf("%s returns %q, want %q", query, got, want)
	}
	return err
}

func postgresRows(ctx context.Context, url, statements string) (rows [][]sql.NullString, err error) {
	conn, err := pgconn.Connect(ctx, url+"?sslmode=disable")
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	results, err := conn.Exec(ctx, statements).ReadAll()
	for _, result := range results {
		for _, values := range result.Rows {
			row := make([]sql.NullString, len(values))
			for i, value := range values {
				row[i] = sql.NullString{String: string(value), Valid: value != nil}
			}
			rows = append(rows, row)
		}
	}
	return rows, err
}

func mysqlRows(ctx context.Context, db *sql.DB, statements string) (rows [][]sql.NullString, err error) {
	result, err := db.QueryContext(ctx, statements)
	if err != nil {
		return nil, err
	}
	defer result.Close()
	for more := true; more; more = result.NextResultSet() {
		columns, _ := result.Columns() // Err reports it
		for result.Next() {
			row, into := make([]sql.NullString, len(columns)), make([]any, len(columns))
			for i := range row {
				into[i] = &row[i]
			}
			if err := result.Scan(into...); err != nil {
				return nil, err
			}
			rows = append(rows, row)
		}
	}
	return rows, result.Err()
}
