package apitest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace"
)

func TestTry(t *testing.T) {
	t.Parallel()
	pipeline := func(operator, sink string) string {
		return "pipeline: p\nsources: {in: {topic: in, schema: {shop: string, cents: int64}}}\n" +
			"operators: {op: {from: in, " + operator + "}}\nsinks: {out: {" + sink + "}}"
	}
	rows := []sale{{"a", 1}, {"b", 2}, {"a", 3}, {"c", 4}, {"b", 0}}
	for _, sink := range []string{"from: op, app: {}", "from: op, stdout: {}"} {
		got, err := millrace.Try[sale](pipeline("table: {key: shop, delete: cents == 0}", sink), rows...)
		succeeds(t, err)
		same(t, got, []sale{{"a", 3}, {"c", 4}})
	}

	const failing = "filter: 6 % cents == 0"
	_, err := millrace.Try[sale](pipeline(failing, "from: op, app: {}"), rows...)
	failsWith(t, err, "zero")
	failed, err := millrace.Try[struct{ Node string }](pipeline(failing, "from: op.errors, app: {}"), rows...)
	succeeds(t, err)
	same(t, fmt.Sprint(failed), "[{op}]")

	many := slices.Repeat(rows, 4000) // more than a batch has
	counted, err := millrace.Try[sale](shopTotals, many...)
	succeeds(t, err)
	slices.SortFunc(counted, func(a, b sale) int { return strings.Compare(a.Shop, b.Shop) })
	same(t, counted, []sale{{"a", 16000}, {"b", 8000}, {"c", 16000}})

	none, err := millrace.Try[sale, sale](shopTotals)
	succeeds(t, err)
	same(t, len(none), 0)
	_, err = millrace.Try[sale, sale](shopTotals + "  more: {from: totals, app: {}}")
	failsWith(t, err, "Try takes one of each")
}

// recorder is a test whose failures are only noted.
type recorder struct {
	*testing.T
	failures []string
}

func (r *recorder) Errorf(format string, args ...any) {
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

func TestRunTests(t *testing.T) {
	t.Parallel()
	const tests = "tests:\n  - name: sums\n    steps:\n      - in: {orders: [{shop: a, cents: 1}, {shop: a, cents: 2}]}\n      - expect: {changed: [{shop: a, cents: 3}]}\n"
	for yaml, want := range map[string]string{
		shopTotals + tests: "",
		shopTotals + strings.Replace(tests, "3", "4", 1):       "sums:\n",
		shopTotals + strings.Replace(tests, "3", "three", 1):   "p.yaml:13:",
		strings.Replace(shopTotals, "aggregate", "agregat", 1): "p.yaml:6:",
		shopTotals: "has no tests",
	} {
		path, r := filepath.Join(t.TempDir(), "p.yaml"), &recorder{T: t}
		succeeds(t, os.WriteFile(path, []byte(yaml), 0o644))
		millrace.RunTests(r, path)
		if got := strings.Join(r.failures, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
