package expr

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

func isSumOrCount(name string) bool { return name == "sum" || name == "count" }

func TestCalls(t *testing.T) {
	for text, want := range map[string][]string{
		`"sum(é)" + string(sum(a))`:                    {"sum(a)"},
		`a.sum(1) + sum + count()`:                     {"count()"},
		`max(count() where a in [1, 2], sum(sum(l)))`:  {"count() where a in [1, 2]", "sum(sum(l))", "sum(l)"},
		`(sum(a) where (b or c)) / count()`:            {"sum(a) where (b or c)", "count()"},
		`let n = count() where ok; n * n`:              {"count() where ok"},
		`{a: sum(a) where ok, b: [count() where !ok]}`: {"sum(a) where ok", "count() where !ok"},
	} {
		calls, err := Calls(text, isSumOrCount)
		var got []string
		for _, c := range calls {
			got = append(got, string([]rune(text)[c.From:c.To]))
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v; want %q", text, got, err, want)
		}
	}
}

// Whatever the text, an error lies within it, and a program reads only the results.
func TestCompileAroundRandomText(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	schema, err := columnar.ParseSchema("result: int64")
	if err != nil {
		t.Fatal(err)
	}
	parts := []string{"sum(", "count()", "sum(é)", "(", ")", " where ", "a", ",", " + ", "[", "]", `"é"`, "?", ":", ".", "1", "max("}
	compiled := 0
	for range 5000 {
		var b strings.Builder
		for range 1 + rng.IntN(6) {
			b.WriteString(parts[rng.IntN(len(parts))])
		}
		text, results, end := b.String(), map[*Call]string{}, 0
		calls, err := Calls(text, isSumOrCount)
		for _, c := range calls {
			if c.From >= end {
				results[c], end = "result", c.To
			}
		}
		var p *Program
		if err == nil {
			p, err = CompileAround(text, results, schema, Options{})
		}
		if e, _ := err.(*Error); err != nil && (e.From < 0 || e.To <= e.From || e.To > len([]rune(text))) {
			t.Fatalf("%s: %v lies at %d to %d", text, e, e.From, e.To)
		}
		if err == nil && len(p.Columns()) > 0 {
			compiled++
		}
	}
	if compiled == 0 {
		t.Error("no text with a call compiled")
	}
}
