package scripts

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/translate"
	"github.com/millrace/millrace/operators/columnar"
)

// answerFunctions gives a query's value as JSON, an interval as microseconds, and "!" for an error that depends on the data.
const answerFunctions = `
CREATE FUNCTION pg_temp.shown(x anyelement) RETURNS text LANGUAGE sql AS 'SELECT to_jsonb(x)::text';
CREATE FUNCTION pg_temp.shown(x text) RETURNS text LANGUAGE sql AS 'SELECT to_jsonb(x)::text';
CREATE FUNCTION pg_temp.shown(x interval) RETURNS text LANGUAGE sql AS 'SELECT (extract(epoch FROM x) * 1000000)::text';
CREATE FUNCTION pg_temp.answer(query text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE result text;
BEGIN
	EXECUTE query INTO result;
	RETURN coalesce(result, 'null');
EXCEPTION
	WHEN data_exception OR program_limit_exceeded THEN RETURN '!';
	WHEN OTHERS THEN RETURN to_json(SQLERRM);
END $$;
`

func postgresType(t translate.Type) string {
	switch {
	case t.IsArray() && !t.Element().Object:
		return postgresType(t.Element()) + "[]"
	case t.Nested():
		return "jsonb"
	case t.Kind == columnar.Decimal:
		return fmt.Sprintf("numeric(18, %d)", t.Scale)
	case t.Kind == columnar.Timestamp:
		return "timestamptz"
	case t.Kind == columnar.String:
		return `text COLLATE "C.utf8"`
	}
	return t.SQL()
}

func (s *script) compareWithPostgres(t *testing.T) {
	var columns []string
	for _, e := range s.schema.Entries() {
		typ := translate.Type{Type: columnar.Type{Kind: columnar.JSON}}
		if e.Column >= 0 {
			typ.Type = s.schema.Columns[e.Column].Type
		}
		columns = append(columns, fmt.Sprintf("%q %s", e.Name, strings.Replace(postgresType(typ), ` COLLATE "C.utf8"[]`, "[]", 1)))
	}
	var input strings.Builder
	fmt.Fprintf(&input, "SET timezone = '%s'; CREATE TEMP TABLE t (%s); INSERT INTO t SELECT * FROM json_populate_recordset(NULL::t, $q$[%s]$q$); %s",
		s.zone, strings.Join(columns, ", "), strings.Join(s.rows, ","), answerFunctions)
	compared := slices.DeleteFunc(slices.Clone(s.cases), func(c *scriptCase) bool { return c.ours || c.refusal != nil })
	for _, c := range compared {
		query := "SELECT %s FROM t WHERE id = %d"
		switch {
		case c.isAggregate():
			query = "SELECT %s FROM t WHERE g = %d"
		case c.isSet():
			query = "SELECT coalesce(jsonb_agg(x), '[]') FROM (SELECT %s FROM t WHERE id = %d) r(x)"
		case c.tree.Over != nil:
			query = "SELECT %s FROM t" + WindowClause + " ORDER BY id OFFSET %d LIMIT 1"
		}
		for i := range c.values {
			fmt.Fprintf(&input, "SELECT pg_temp.answer($q$SELECT pg_temp.shown(("+query+"))$q$);\n", Variables.Replace(c.sql), i)
		}
	}
	cmd := exec.CommandContext(t.Context(), *Psql, "-XqAt", "-v", "ON_ERROR_STOP=1", *Postgres)
	cmd.Stdin = strings.NewReader(input.String())
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("psql: %v\n%s", err, out)
	}
	answers := strings.Split(string(out), "\n")
	for i, answer := range answers {
		if answer != "!" {
			answers[i] = show(json.RawMessage(answer))
		}
	}
	for _, c := range compared {
		if want := answers[:len(c.values)]; !slices.Equal(c.values, want) {
			t.Errorf("%s\n      ours: %s\nPostgreSQL: %s", c.sql, c.values, want)
		}
		answers = answers[len(c.values):]
	}
}
