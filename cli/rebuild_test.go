package cli

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// regrown is a pipeline whose function changes while it is stopped in the middle of its input.
const regrown = `pipeline: survivors
options: {epoch_max: "${EPOCH}", checkpoint: 300ms, state_partitions: 8}
sources:
  events:
    topic: {name: events, batch_rows: "${READ}"}
    schema: {user: string, amount: float64, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 2s, idle: never}
operators:
  per_user: {from: events, aggregate: {by: [user], window: {tumbling: 10s}, compute: {n: FUNCTION}}}
  others: {from: events, aggregate: {by: [user], window: {tumbling: 7s}, compute: {n: count()}}}
sinks:
  totals: {from: per_user, topic: totals, key: user}
  others: {from: others, topic: visits}
`

// TestKilledWhileItRebuilds changes a function and kills the process while it reads the input
// again. Windows that had closed stay as the old version has written them, all others are as
// if the new one had read everything, and the operator beside notices nothing.
func TestKilledWhileItRebuilds(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	bin := program(t)
	was := file(t, "was.yaml", strings.Replace(regrown, "FUNCTION", "sum(amount)", 1))
	is := file(t, "is.yaml", strings.Replace(regrown, "FUNCTION", "max(amount)", 1))
	newLife := func(yaml, dir string, args ...string) *life {
		return &life{bin: bin, yaml: yaml, dir: dir, epoch: time.Duration(5+rng.IntN(60)) * time.Millisecond, read: "512", args: args}
	}

	calm := prepareInput(t, killEvents)
	newLife(is, calm).run(t, nil)
	want := readOutput(t, calm, "totals", "visits")

	input := killEvents / 2 // the rest comes after the change, however late the kill is
	rough := prepareInput(t, input)
	l := newLife(was, rough)
	l.read = "8"
	l.run(t, l.reached(t, killEvents/3/killPartitions))
	fixed := strings.NewReplacer("FUNCTION", "max(amount)", "${EPOCH}", "20ms", `"${READ}"`, "512").Replace(regrown)
	millrace(t, "", "run", file(t, "is.yaml", fixed), "--data", rough, "--listen", "none").want(t, exitFailed, "operator per_user", "--rebuild-state per_user")
	// That run has also resolved the last transaction, whose results may not have been visible.
	before := readOutput(t, rough, "totals")["totals"]
	withNode(t, rough, func(_ context.Context, cl *client.Client) { addEvents(t, cl, input, killEvents) })
	for range 4 {
		l := newLife(is, rough, "--rebuild-state", "per_user")
		rebuilt := func() bool { // by this life, or by one that was killed before it could say so
			return strings.Contains(l.stderr.String(), "has been rebuilt") || strings.Contains(l.stderr.String(), "it is not needed")
		}
		l.run(t, func(string) {
			l.until(t, func() bool { return strings.Contains(l.stderr.String(), "reading the input again") || rebuilt() })
			time.Sleep(time.Duration(rng.IntN(60)) * time.Millisecond)
		})
		if rebuilt() {
			t.Log("the kill came after the rebuild")
			break
		}
	}
	newLife(is, rough, "--rebuild-state", "per_user").run(t, nil)

	got := readOutput(t, rough, "totals", "visits")
	if !slices.Equal(got["visits"], want["visits"]) {
		t.Errorf("the operator that has not changed wrote %d rows, want %d, or others", len(got["visits"]), len(want["visits"]))
	}
	written := map[string]bool{}
	for _, row := range before {
		written[windowOf(t, row)] = true
	}
	totals := before
	for _, row := range want["totals"] {
		if !written[windowOf(t, row)] {
			totals = append(totals, row)
		}
	}
	slices.Sort(totals)
	if !slices.Equal(got["totals"], totals) {
		other := slices.DeleteFunc(got["totals"], func(row string) bool { return slices.Contains(totals, row) })
		t.Errorf("%d results are others, of %d; %d were there before the change; the first is %v", len(other), len(totals), len(before), other[:min(len(other), 1)])
	}
	if len(before) < 100 || len(totals) < len(before)+100 {
		t.Errorf("%d results before the change and %d after it test nothing", len(before), len(totals)-len(before))
	}
}

// windowOf names the window and key of a result.
func windowOf(t *testing.T, row string) string {
	t.Helper()
	var r struct {
		User  string `json:"user"`
		Start string `json:"window_start"`
	}
	if err := json.Unmarshal([]byte(row), &r); err != nil {
		t.Fatal(err)
	}
	return r.User + " " + r.Start
}
