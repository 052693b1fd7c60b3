package main

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// sqlPipelines yields the name and the pipeline file of each work in SQL.
func sqlPipelines(yield func(string, []byte) bool) {
	for _, w := range selected(options{sql: true}) {
		if !slices.Contains(w.sides, inSQL) {
			continue
		}
		w.sql = true
		text := w.pipeline("job", stateMiB)
		if w.part == tpchPart {
			text = tpchTwin(w)
		}
		if !yield(w.name, []byte(text)) {
			return
		}
	}
}

func TestSQLWorks(t *testing.T) {
	n := 0
	for name, text := range sqlPipelines {
		n++
		if _, err := dsl.Parse(name, text, dsl.Catalog{}); err != nil {
			t.Error(err)
		}
	}
	if n != 44 {
		t.Errorf("%d works have SQL, want 22 of Nexmark and 22 of TPC-H", n)
	}
}

func BenchmarkPlanSQL(b *testing.B) {
	for name, text := range sqlPipelines {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := dsl.Parse(name, text, dsl.Catalog{}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
