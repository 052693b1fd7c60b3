package copysink

import (
	"testing"

	"github.com/millrace/millrace/internal/contract/dbcopy"
)

func TestNamesFromTheSourceAreOnlyText(t *testing.T) {
	template, err := ParseTemplate("raw_{schema}.{table}")
	schema, table := template.Name(&dbcopy.Table{Schema: "{table}", Name: "a.b"})
	if err != nil || schema != "raw_{table}" || table != "a.b" {
		t.Errorf("got %q, %q, %v", schema, table, err)
	}
}

func TestBadTemplates(t *testing.T) {
	for _, text := range []string{"", "orders", ".{table}", "{table}.x", "{db}.{table}", `"Shop".{table}`} {
		if _, err := ParseTemplate(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestDroppedNamesFitAndDiffer(t *testing.T) {
	taken := map[string]bool{}
	for _, want := range []string{"äö__dropped", "ä__dropped_2", "ä__dropped_3"} {
		got := Dropped("äöü", 14, func(name string) bool { return taken[name] })
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		taken[got] = true
	}
}
