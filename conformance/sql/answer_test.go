//go:build unix

package sql

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"
)

// An answer is rows in their normal form. They are sorted, unless the query has an order.
type answer []string

func newAnswer(t *testing.T, q query, lines []string, ignored ...string) (a answer) {
	for _, line := range lines {
		var r row
		must(t, json.Unmarshal([]byte(line), &r))
		for _, name := range ignored {
			delete(r, name)
		}
		for name, v := range r {
			switch v := v.(type) {
			case float64:
				r[name] = strconv.FormatFloat(v+0, 'g', 12, 64) // the sum has no negative zero
			case string:
				r[name] = strconv.Quote(v)
				if at, err := time.Parse(time.RFC3339, v); err == nil {
					r[name] = at.UTC().Format(time.RFC3339Nano)
				}
			}
		}
		a = append(a, fmt.Sprint(r))
	}
	if !q.ordered {
		slices.Sort(a)
	}
	return a
}

// without returns the first few rows that another answer has less often.
func (a answer) without(other answer) answer {
	a = slices.Clone(a)
	for _, r := range other {
		if i := slices.Index(a, r); i >= 0 {
			a = slices.Delete(a, i, i+1)
		}
	}
	return a[:min(len(a), 3)]
}

// A tally counts what became of a test's queries.
type tally struct {
	queries, skipped int // skipped ones fail in PostgreSQL, or have too many rows
	answers, empty   int
	refusals         map[string][]string // the queries, by message
}

var refusal = regexp.MustCompile(`[^:\n]* is not supported`)

// refused counts a query if what Millrace said is a refusal.
func (y *tally) refused(q query, said string) bool {
	what := refusal.FindString(said)
	if what != "" {
		y.refusals[what] = append(y.refusals[what], q.ours("$1"))
	}
	return what != ""
}

func (y *tally) compare(got, want answer) error {
	y.answers++
	if len(want) == 0 {
		y.empty++
	}
	if slices.Equal(got, want) {
		return nil
	}
	return fmt.Errorf("%d rows, want %d; only here: %v; only in PostgreSQL: %v", len(got), len(want), got.without(want), want.without(got))
}

func (y *tally) report(t *testing.T) {
	refused := 0
	for _, what := range slices.Sorted(maps.Keys(y.refusals)) {
		queries := y.refusals[what]
		refused += len(queries)
		t.Logf("%d times:%s, as in\n%s", len(queries), what, slices.MinFunc(queries, func(a, b string) int { return len(a) - len(b) }))
	}
	t.Logf("%d queries, %d skipped, %d refused; %d answers, %d empty", y.queries, y.skipped, refused, y.answers, y.empty)
	// A few seeds can all have empty inputs.
	if y.queries >= 500 && (y.skipped > y.queries/5 || refused > y.queries/20 || y.empty > y.answers/2) {
		t.Error("more than a fifth were skipped, a twentieth refused or half empty, so this proves little")
	}
}
