//go:build unix

package tpch

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

//go:embed queries.sql
var views string

// selectOf returns the SELECT of a query.
func selectOf(query string) string {
	_, text, _ := strings.Cut(views, "create view "+query+" as\n")
	text, _, _ = strings.Cut(text, ";")
	return text
}

// An answer is the sorted rows of a query, in their normal form.
type answer []string

// newAnswer parses rows of JSON. It keeps nine digits of a float, and all digits of other numbers.
func newAnswer(t *testing.T, rows [][]byte) (a answer) {
	for _, text := range rows {
		var r row
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		must(t, decoder.Decode(&r))
		delete(r, "row_id") // the key of a SELECT that lists none
		for name, v := range r {
			if number, ok := v.(json.Number); ok {
				exact, _ := new(big.Rat).SetString(number.String())
				if r[name] = exact.FloatString(18); strings.HasSuffix(name, "_mean") || strings.HasSuffix(name, "_share") {
					r[name] = new(big.Float).SetRat(exact).Text('g', 9)
				}
			}
		}
		a = append(a, fmt.Sprint(r))
	}
	slices.Sort(a)
	return a
}

// listedAnswer parses JSON Lines. The rows of a query with an order get their rank, as from top.
func listedAnswer(t *testing.T, query string, text []byte) answer {
	rows := slices.Collect(bytes.Lines(text))
	if strings.Contains(selectOf(query), "order by") {
		for i, r := range rows {
			rows[i] = fmt.Appendf(nil, `{"rank":%d,%s`, i+1, r[1:])
		}
	}
	return newAnswer(t, rows)
}

// without returns the first few rows that another answer lacks.
func (a answer) without(other answer) answer {
	a = slices.DeleteFunc(slices.Clone(a), func(r string) bool { return slices.Contains(other, r) })
	return a[:min(len(a), 3)]
}

// askDuckDB returns the answer to each query for the present rows. It leaves the tables in dir, as Parquet.
func askDuckDB(t *testing.T, d *database, dir string) map[string]answer {
	var sql string
	for _, table := range d.tables {
		rows := slices.DeleteFunc(slices.Clone(table.rows), func(r row) bool { return r == nil })
		text, err := json.Marshal(rows)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, table.name+".json"), text, 0o644))
		sql += fmt.Sprintf("create table %s as from '%[1]s.json';", table.name)
		for name, v := range rows[0] {
			if _, ok := v.(json.Number); ok {
				sql += fmt.Sprintf("alter table %s alter %s type decimal(12, 2);", table.name, name)
			}
		}
		sql += fmt.Sprintf("copy %s to '%[1]s.parquet';", table.name)
	}
	sql += views
	for _, q := range queries {
		sql += fmt.Sprintf("copy (from %s) to '%[1]s.json';", q)
	}
	must(t, rig.DuckDB(t, dir, sql))
	answers := map[string]answer{}
	for _, q := range queries {
		text, err := os.ReadFile(filepath.Join(dir, q+".json"))
		must(t, err)
		if len(text) == 0 || bytes.Contains(text, []byte("null")) {
			t.Fatalf("%s has no rows, or a sum of none, which proves nothing", q)
		}
		answers[q] = listedAnswer(t, q, text)
	}
	return answers
}
