//go:build unix

package database

import (
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// onlyInTarget matches the tables and columns that a target has besides the source's.
var onlyInTarget = regexp.MustCompile(`^millrace_|__dropped(_\d+)?$`)

// columnTypes has the type of each of a table's columns.
type columnTypes map[string]string

// difference returns the first difference in the columns or rows of some tables. Without names it compares all tables.
func difference(source, target *server, tables ...string) error {
	want, err := source.tables()
	if err != nil {
		return err
	}
	got, err := target.tables()
	if err != nil {
		return err
	}
	if len(tables) == 0 {
		tables = slices.Sorted(maps.Keys(want))
		if err := sameElements(slices.Collect(maps.Keys(got)), tables); err != nil {
			return fmt.Errorf("tables: %w", err)
		}
	}
	for _, table := range tables {
		if err := sameElements(slices.Collect(maps.Keys(got[table])), slices.Collect(maps.Keys(want[table]))); err != nil {
			return fmt.Errorf("columns of %q: %w", table, err)
		}
		wantRows, err := source.contents(table, want[table], got[table])
		if err != nil {
			return err
		}
		gotRows, err := target.contents(table, got[table], want[table])
		if err != nil {
			return err
		}
		if err := sameElements(gotRows, wantRows); err != nil {
			return fmt.Errorf("rows of %q: %w", table, err)
		}
	}
	return nil
}

// sameElements compares two multisets.
func sameElements(got, want []string) error {
	counts := map[string]int{}
	for _, element := range got {
		counts[element]++
	}
	for _, element := range want {
		counts[element]--
	}
	var missing, extra []string
	for _, element := range slices.Sorted(maps.Keys(counts)) {
		if counts[element] < 0 {
			missing = append(missing, element)
		} else if counts[element] > 0 {
			extra = append(extra, element)
		}
	}
	if missing == nil && extra == nil {
		return nil
	}
	return fmt.Errorf("the target lacks %d of %d: %.600s\nand has %d others: %.600s", len(missing), len(want), missing[:min(3, len(missing))], len(extra), extra[:min(3, len(extra))])
}

// tables returns the tables of the server's schema, without views and partitions.
func (s *server) tables() (map[string]columnTypes, error) {
	rows, err := s.rows(fmt.Sprintf(s.choose(
		`SELECT relname, attname, format_type(atttypid, NULL) FROM pg_class c JOIN pg_attribute ON attrelid = c.oid JOIN pg_namespace n ON n.oid = relnamespace
			WHERE nspname = '%s' AND relkind IN ('r', 'p') AND NOT relispartition AND attnum > 0 AND NOT attisdropped`,
		`SELECT table_name, column_name, data_type FROM information_schema.columns WHERE table_schema = '%[1]s'
			AND table_name NOT IN (SELECT table_name FROM information_schema.views WHERE table_schema = '%[1]s')`), s.schema))
	tables := map[string]columnTypes{}
	for _, row := range rows {
		table, column := row[0].String, row[1].String
		if onlyInTarget.MatchString(table) || onlyInTarget.MatchString(column) {
			continue
		}
		if tables[table] == nil {
			tables[table] = columnTypes{}
		}
		tables[table][column] = row[2].String
	}
	return tables, err
}

// contents returns a table's rows in a form that is the same on all servers.
func (s *server) contents(table string, own, other columnTypes) ([]string, error) {
	names := slices.Sorted(maps.Keys(own))
	var list []string
	for _, name := range names {
		if strings.HasSuffix(own[name], "[]") && other[name] != "text" {
			list = append(list, "to_json("+s.quote(name)+")")
		} else {
			list = append(list, s.quote(name))
		}
	}
	rows, err := s.rows("SELECT " + strings.Join(list, ", ") + " FROM " + s.quote(s.schema) + "." + s.quote(table))
	lines := make([]string, len(rows))
	for i, row := range rows {
		for j, name := range names {
			lines[i] += name + "=" + canonical(row[j], own[name], other[name]) + " "
		}
	}
	return lines, err
}

// canonical removes the differences in how servers print a value, given its column's type on both.
func canonical(value sql.NullString, own, other string) string {
	text := value.String
	hasDate := strings.HasPrefix(own, "timestamp") || strings.HasPrefix(own, "date")
	switch {
	case !value.Valid, hasDate && strings.HasPrefix(text, "0000-00-00"):
		return "null"
	case hasDate, own == "numeric", own == "decimal", other == "numeric":
		text = strings.TrimSuffix(text, "+00")
		if strings.Contains(text, ".") {
			text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
		}
	case own == "boolean":
		text = map[string]string{"t": "1", "f": "0"}[text]
	case own == "bytea":
		raw, _ := hex.DecodeString(text[2:])
		text = string(raw)
	case own == "character", other == "character":
		text = strings.TrimRight(text, " ")
	case own == "real", own == "float", strings.HasPrefix(own, "double"):
		number, _ := strconv.ParseFloat(text, 64)
		text = fmt.Sprint(number)
	case strings.HasPrefix(own, "json"), strings.HasPrefix(other, "json"):
		var document any
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber()
		if decoder.Decode(&document) == nil {
			sorted, _ := json.Marshal(document)
			text = string(sorted)
		}
	}
	return strconv.Quote(text)
}

func TestOracleFindsDifferences(t *testing.T) {
	t.Parallel()
	source, target := startServer(t, mariadb), startServer(t, postgres)
	source.must(`CREATE TABLE t (s text, n decimal(30,2), at datetime(6), b blob); INSERT t VALUES ('', 10, '2024-01-10', X'00ff')`)
	for _, damage := range []string{
		"", "UPDATE t SET s = NULL", "UPDATE t SET n = 1", "UPDATE t SET at = at + '1 microsecond'", "UPDATE t SET b = ''",
		"INSERT INTO t TABLE t", "DELETE FROM t", "ALTER TABLE t DROP s", "ALTER TABLE t ADD x int", "DROP TABLE t", "CREATE TABLE u (x int)",
	} {
		target.must(`DROP TABLE IF EXISTS t; CREATE TABLE t (s text, n numeric, at timestamp, b bytea); INSERT INTO t VALUES ('', 10, '2024-01-10', '\x00ff');` + damage)
		if err := difference(source, target); (err == nil) != (damage == "") {
			t.Errorf("after %q the difference is %v", damage, err)
		}
	}
}
