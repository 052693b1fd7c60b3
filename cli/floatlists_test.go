package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The second release typed sum(items, .price) as float64. With the exact type, the state that it had
// written was refused.
func TestStateWithFloatListsIsKept(t *testing.T) {
	const order = `{"items":[{"price":1.10}]}` + "\n"
	in, data := file(t, "in.jsonl", order), filepath.Join(t.TempDir(), "data")
	pipeline := func(total string) string {
		return file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources: {orders: {file: %q, format: json, schema: {items: [{price: decimal(2)}]}}}
operators:
  priced: {from: orders, set: {total: '%s'}}
  sums: {from: priced, aggregate: {compute: {total: sum(total)}}}
sinks: {out: {from: sums, topic: out}}
`, in, total))
	}
	run := func(path string, orders int, flags ...string) outcome {
		if err := os.WriteFile(in, []byte(strings.Repeat(order, orders)), 0o644); err != nil {
			t.Fatal(err)
		}
		return millrace(t, "", append([]string{"run", path, "--data", data, "--listen", "none", "--sync", "os"}, flags...)...)
	}
	run(pipeline("float(sum(items, .price))"), 1).want(t, 0) // the layout of that release

	path := pipeline("sum(items, .price)")
	millrace(t, "", "plan", path, "--data", data).want(t, 0, "kept", "--rebuild-state sums")
	run(path, 2).want(t, 0, "they stay floats")
	run(path, 3, "--rebuild-state", "sums").want(t, 0)
	if got := run(path, 4); got.status != 0 || strings.Contains(got.stderr, "they stay floats") {
		t.Errorf("after the rebuild: %+v", got)
	}
	addr, _ := server(t, data)
	millrace(t, "", "consume", "out", "-b", addr).want(t, 0, `{"total":2.2}`, `{"total":4.40}`)
}
