package question

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

// A condition such as a or b and c was cut at its and, so the note on open windows missed rows of a.
func TestTerms(t *testing.T) {
	schema, err := columnar.ParseSchema("{a: bool, b: bool, c: bool, s: string}")
	if err != nil {
		t.Fatal(err)
	}
	for condition, count := range map[string]int{"a": 1, "a && b": 2, "a or b and c": 1, "(a or b) and c": 2, "not (a and b)": 1, "a and b ? b : c": 1, "a and": 0} {
		if terms := Terms(condition, schema); len(terms) != count {
			t.Errorf("%s has the terms %q", condition, terms)
		}
	}
	if terms := Terms(`s == "x and y" and a`, schema); !slices.Equal(terms, []string{`s == "x and y"`, "a"}) {
		t.Errorf("the terms are %q", terms)
	}
}
