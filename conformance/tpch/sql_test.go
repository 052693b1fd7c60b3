//go:build unix

package tpch

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

func TestSQLEqualsDuckDB(t *testing.T) {
	t.Run("prompt", testPrompt)
	t.Run("tables", testTables)
}

func testPrompt(t *testing.T) {
	d, dir := newDatabase(seed), t.TempDir()
	d.play(rounds[0])
	var names []string
	for _, table := range d.tables {
		names = append(names, table.name)
	}
	tableName := regexp.MustCompile(`\b(` + strings.Join(names, "|") + `)\b`)
	for q, want := range askDuckDB(t, d, dir) {
		t.Run(q, func(t *testing.T) {
			out := rig.Must(t, "query", tableName.ReplaceAllString(selectOf(q), "'"+filepath.Join(dir, "$0.parquet")+"'"))
			if got := listedAnswer(t, q, []byte(out)); !slices.Equal(got, want) {
				t.Errorf("%d rows, want %d; only here: %v; only in DuckDB: %v", len(got), len(want), got.without(want), want.without(got))
			}
		})
	}
}

func testTables(t *testing.T) {
	d, node := newDatabase(seed), rig.StartNode(t, "--sync", "os")
	producer := connect(t, node)
	for _, table := range d.tables {
		createTopic(t, producer, table.name, partitions)
	}
	sources, _, _ := strings.Cut(pipelineText, "operators:")
	var operators strings.Builder
	for _, q := range queries {
		fmt.Fprintf(&operators, "  %s: {sql: %q}\n", q, selectOf(q))
	}
	p := start(t, node, "sql", "1GiB", sources+"operators:\n"+operators.String())
	var want map[string]answer
	for i, r := range rounds {
		must(t, producer.ProduceSync(t.Context(), d.play(r)...).FirstErr())
		if i == len(rounds)-1 {
			p.Kill()
			p.Start()
		}
		want = askDuckDB(t, d, t.TempDir())
		for _, a := range want {
			a.dropRanks()
		}
		p.await(r.name, want)
	}
	must(t, p.Stop(syscall.SIGTERM))
	must(t, p.compare("the stop", want))
}

var rankColumn = regexp.MustCompile(` rank:[\d.]+`)

// dropRanks removes the order, which the table of a SELECT does not have.
func (a answer) dropRanks() {
	for i, r := range a {
		a[i] = rankColumn.ReplaceAllString(r, "")
	}
	slices.Sort(a)
}
