package cli

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// failingAt holds operators whose last, n, fails on a qty that is no number.
var failingAt = map[string]string{
	"in the source's task": `n: {from: orders, map: {n: int(qty)}}`,
	"behind unnest":        `one: {from: orders, set: {x: '[1]'}}, each: {from: one, unnest: x}, n: {from: each, map: {n: int(qty)}}`,
	"in an aggregate":      `n: {from: orders, aggregate: {by: [shop], compute: {n: sum(int(qty))}}}`,
	"behind dedup":         `once: {from: orders, dedup: {by: [shop], within: 1s, emit: on_arrival}}, n: {from: once, map: {n: int(qty)}}`,
}

const (
	goodOrder = `{"id":"a","shop":"oslo","qty":"1","at":1700000000000}`
	badOrder  = `{"id":"b", "shop":"lima","qty":"a few","at":1700000000000,"undeclared":true}`

	deadLetterPipeline = `pipeline: %s
sources: {orders: {%s, format: json, schema: {id: string, shop: string, qty: string, at: timestamp}, event_time: {field: at, out_of_order: 0s}}}
operators: {%s}
sinks: {out: {from: n, stdout: {}}, dead: {from: errors, %s}}
`
)

// After a failed expression a dead letter had neither record nor key, and showed unread columns as null.
func TestDeadLetterHoldsTheRecord(t *testing.T) {
	t.Parallel()
	in := file(t, "orders.jsonl", goodOrder+"\n"+badOrder+"\n")
	for name, operators := range failingAt {
		dead := filepath.Join(t.TempDir(), "dead.jsonl")
		path := file(t, "p.yaml", fmt.Sprintf(deadLetterPipeline, "p", fmt.Sprintf("file: %q", in), operators, fmt.Sprintf("file: %q", dead)))
		millrace(t, "", "run", path, "--listen", "none").want(t, 0)
		got, err := os.ReadFile(dead)
		if err != nil || !strings.Contains(string(got), base64.StdEncoding.EncodeToString([]byte(badOrder))) || strings.Contains(string(got), `"id":null`) {
			t.Errorf("%s: %s%v", name, got, err)
		}
	}
}

// format: lines refused the column of its key, so no pipeline could put records back.
func TestDeadLettersAreReplayed(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	run := func(text string) *background {
		return start(t, "run", file(t, "p.yaml", text), "-b", addr, "--data", t.TempDir())
	}
	for _, topic := range []string{"orders", "dead", "again"} {
		millrace(t, "", "topic", "create", topic, "-b", addr).want(t, 0)
	}
	millrace(t, "k1|"+goodOrder+"\nk2|"+badOrder+"\n", "produce", "orders", "-b", addr, "--key-separator", "|").want(t, 0)
	n := 0
	for _, operators := range failingAt {
		n++
		run(fmt.Sprintf(deadLetterPipeline, fmt.Sprint("p", n), "topic: orders", operators, "topic: dead"))
	}
	run(`pipeline: replay
sources: {dead: {topic: dead, format: json, schema: {key: bytes|null, raw: bytes}}}
sinks: {again: {from: dead, topic: again, format: lines, key: key}}
`)
	want := strings.Repeat("k2|"+badOrder+"\n", n)
	testwait.For(t, func() error {
		if got := millrace(t, "", "consume", "again", "-b", addr, "--format", `%k|%s\n`).stdout; got != want {
			return fmt.Errorf("the replayed records are\n%s", got)
		}
		return nil
	})
}
