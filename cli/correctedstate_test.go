package cli

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// correctedArchive holds what the third release wrote for each of corrections, over its first input.
const correctedArchive = "testdata/corrected/a2684968.tar.gz"

var keepCorrected = flag.String("keep-corrected", "", "write "+correctedArchive+" with this program")

// A correction is a pipeline whose results have been corrected since its state was written.
type correction struct {
	name, operators string
	stream          bool   // the orders are no table
	first, second   string // changes of orders: an ID and a price, or only the ID to delete it
	rebuild         string // the operator that the run names; "" if the state needs nothing
	kept, corrected string // the last result after the second input: without a rebuild, or "" if that is refused; and after it
}

var corrections = []correction{
	{name: "type", operators: `last: {from: orders, aggregate: {by: [shop], compute: {gross: sum(price * (1 + 0.15))}}}`,
		first: "1 8.70", second: "2 8.70", rebuild: "last", corrected: `"gross":20.0100}`},
	{name: "key", operators: `last: {from: orders, aggregate: {by: {gross: 'decimal(price * (1 + 0.15), 2)'}, compute: {n: count()}}}`,
		first: "1 8.70", second: "2 8.70", rebuild: "last", corrected: `{"gross":10.01,"n":2}`},
	{name: "stream", stream: true, operators: `priced: {from: orders, set: {gross: 'decimal(price * (1 + 0.15), 2)'}}, last: {from: priced, aggregate: {by: [gross], compute: {n: count()}}}`,
		first: "1 8.70", second: "2 8.70", rebuild: "last", kept: `{"gross":10.01,"n":1}`, corrected: `{"gross":10.01,"n":2}`},
	{name: "streamfilter", stream: true, operators: `near: {from: orders, filter: price <= 0.06 + 0.01}, last: {from: near, aggregate: {compute: {n: count()}}}`,
		first: "1 0.01", second: "2 0.07", rebuild: "last", kept: `{"n":2}`, corrected: `{"n":2}`},
	// The release did not count order 1, so it must not be retracted.
	{name: "filter", operators: `near: {from: orders, filter: price <= 0.06 + 0.01}, last: {from: near, aggregate: {by: [shop], compute: {n: count()}}}`,
		first: "1 0.07, 2 0.01", second: "1, 3 0.01, 4 0.07", rebuild: "last", corrected: `"n":3}`},
	{name: "emptied", operators: `last: {from: orders, aggregate: {compute: {n: count(), total: sum(price)}}}`,
		first: "1 1.00", second: "1", kept: `{"n":0,"total":null}`},
	{name: "empty", operators: `last: {from: orders, aggregate: {compute: {n: count()}}}`, first: "1 1.00, 1", kept: `{"n":0}`},
	{name: "read", operators: `all: {from: orders, aggregate: {compute: {total: sum(price)}}}, last: {from: all, aggregate: {compute: {n: count(), top: 'max(total) ?? 0'}}}`,
		first: "1 1.00", second: "1", rebuild: "last", corrected: `{"n":1,"top":0.00}`},
	{name: "tried", operators: `last: {from: orders, aggregate: {by: [shop], compute: {n: count(), r: try(sum(1 / price))}}}`,
		first: "1 0.50", second: "2 0.25, 3 0.00", rebuild: "last", corrected: `"n":3,"r":null}`},
}

// write puts the pipeline and its input into the working directory, and returns the arguments that run it.
func (c correction) write(t *testing.T, changes ...string) []string {
	var events strings.Builder
	for change := range strings.SplitSeq(strings.Join(changes, ", "), ", ") {
		if id, price, set := strings.Cut(change, " "); set && c.stream {
			fmt.Fprintf(&events, `{"id":%s,"shop":"a","price":%s}`+"\n", id, price)
		} else if set {
			fmt.Fprintf(&events, `{"op":"c","after":{"id":%s,"shop":"a","price":%s}}`+"\n", id, price)
		} else if id != "" {
			fmt.Fprintf(&events, `{"op":"d","before":{"id":%s}}`+"\n", id)
		}
	}
	format := map[bool]string{true: "json", false: "debezium, table: {key: id}"}[c.stream]
	pipeline := fmt.Sprintf(`pipeline: %s
options: {state_partitions: 2}
sources: {orders: {file: %[1]s.jsonl, format: %s, schema: {id: int64, shop: string, price: decimal(2)}}}
operators: {%s}
sinks: {out: {from: last, topic: %[1]s}, bad: {from: errors, topic: bad}}
`, c.name, format, c.operators)
	for name, text := range map[string]string{c.name + ".jsonl": events.String(), c.name + ".yaml": pipeline} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return []string{"run", c.name + ".yaml", "--data", "data", "--listen", "none", "--admin-listen", "none", "--sync", "os"}
}

func (c correction) wantLast(t *testing.T, want string) {
	t.Helper()
	addr, node := server(t, "data")
	defer node.stop(t)
	rows := strings.Fields(millrace(t, "", "consume", c.name, "-b", addr).stdout)
	for i := len(rows) - 1; i >= 0; i-- {
		if strings.HasPrefix(rows[i], "{") { // else a tombstone
			if strings.HasSuffix(rows[i], want) {
				return
			}
			break
		}
	}
	t.Errorf("%s: the results are %q, want %s last", c.name, rows, want)
}

// State that a correction would give another meaning is refused, or stays with a warning. The rebuild that the run names
// brings the corrected result.
func TestCorrectionsOnReleasedState(t *testing.T) {
	archive, err := filepath.Abs(correctedArchive)
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	if *keepCorrected != "" {
		for _, c := range corrections {
			if out, err := exec.CommandContext(t.Context(), *keepCorrected, c.write(t, c.first)...).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", c.name, err, out)
			}
		}
		pack(t, ".", archive)
		t.Chdir(t.TempDir())
	}
	unpack(t, archive, ".")
	for _, c := range corrections[:testseed.Size(1, len(corrections))] {
		run := c.write(t, c.first, c.second)
		got := millrace(t, "", run...)
		if c.kept == "" {
			got.want(t, exitFailed)
		} else {
			got.want(t, 0)
			c.wantLast(t, c.kept)
		}
		if warns := strings.Contains(got.stderr, "with --rebuild-state "+c.rebuild); warns != (c.rebuild != "") {
			t.Errorf("%s: the run says %s", c.name, got.stderr)
		}
		if c.rebuild == "" {
			continue
		}
		millrace(t, "", append(run, "--rebuild-state", c.rebuild)...).want(t, 0)
		if got := millrace(t, "", run...); got.status != 0 || strings.Contains(got.stderr, "--rebuild-state") {
			t.Errorf("%s, after the rebuild: %+v", c.name, got)
		}
		c.wantLast(t, c.corrected)
	}
}
