package engine

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestVerbsOnTableChanges: one filter or rename between a source table and a join lost the table's
// versions, and the rows of the first epoch. Each click must meet the user of its time, unless the
// verbs reject that version.
func TestVerbsOnTableChanges(t *testing.T) {
	t.Parallel()
	seed := testseed.Get(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	even := func(value int64) bool { return value%2 == 0 }
	for _, test := range []struct {
		verbs, from, sinks string
		passes             func(value int64) bool
	}{
		{"a: {from: users, rename: {key: id}}; b: {from: a, map: {value: value, key: id}}", "b", "", func(int64) bool { return true }},
		{"a: {from: users, filter: value % 2 == 0}", "a", "", even},
		{"a: {from: users, filter: 'false'}", "a", "", func(int64) bool { return false }},
		{"a: {from: users, split: {odd: value % 2 == 1}}", "a.rest", "odd: {from: a.odd, keep: {}}", even},
		{"a: {from: users, set: {inverse: 1 % (1 - value % 2)}, on_error: drop}; b: {from: a, drop: [at]}", "b", "all: {from: a, keep: {}}", even},
	} {
		var users, clicks []memRow
		var want []string
		current := map[string]int64{}
		for n := range int64(200) {
			key := fmt.Sprint("k", rng.IntN(5))
			if rng.IntN(3) == 0 {
				users, current[key] = append(users, memRow{key, 1 + n, n}), 1+n
				continue
			}
			clicks = append(clicks, memRow{key, n, n})
			if user := current[key]; user != 0 && test.passes(user) {
				want = append(want, fmt.Sprint(n, " ", user))
			} else {
				want = append(want, fmt.Sprint(n, " (null)"))
			}
		}
		j := newMemJob(t, fmt.Sprintf(`
sources:
  clicks: {clicks: {}, event_time: {field: at, out_of_order: 0s}}
  users: {users: {}, event_time: at, table: {key: key, history: true}}
operators:
  %s
  joined: {from: {left: clicks, right: %s}, join: {on: key, keep: left, prefix: user_}}
  short: {from: joined, map: {value: value, user: user_value}}
sinks:
  out: {from: short, keep: {}}
  %s
`, strings.ReplaceAll(test.verbs, "; ", "\n  "), test.from, test.sinks), map[string]*memSource{
			"clicks": {step: 1 + rng.IntN(30), splits: closedAt(400, clicks)}, "users": {step: 1 + rng.IntN(10), splits: closedAt(300, users)},
		})
		got := j.run(0)
		j.want(got["out"], want...)
		for _, user := range current {
			if name, _, _ := strings.Cut(test.sinks, ":"); name != "" && even(user) == (name == "all") && !strings.Contains(fmt.Sprint(got[name]), fmt.Sprint(" ", user, " ")) {
				t.Errorf("%s: the table's own sink lacks the user %d: %v", test.verbs, user, got[name])
			}
		}
	}
}

// TestTableHistoryGrows: clicks beyond the end of the table's file were joined for good, so they
// never met the changes that the next run found.
func TestTableHistoryGrows(t *testing.T) { inCluster(t, testTableHistoryGrows) }

func testTableHistoryGrows(t *testing.T, cluster client.Cluster) {
	const yaml = `
sources:
  clicks: {clicks: {}, event_time: {field: at, out_of_order: 0s}}
  users: {users: {}, event_time: at, table: {key: key, history: true}}
operators:
  joined: {from: {left: clicks, right: users}, join: {on: key, prefix: user_}}
  short: {from: joined, map: {value: value, user: user_value}}
sinks:
  out: {from: short, keep: {}}
`
	clicks := &memSource{step: 1000, splits: [][]memRow{{{"a", 1, 20}, {"a", 2, 40}, {"a", 3, 60}}}}
	users := &memSource{step: 1, splits: [][]memRow{{{"a", 7, 10}, {"b", 8, 30}}}}
	clicks.gate = func(int, int) error { // only the clicks after the table's end count as too many
		time.Sleep(time.Millisecond)
		return nil
	}
	sources := map[string]*memSource{"clicks": clicks, "users": users}
	j := &memJob{t: t, yaml: "pipeline: job\n" + yaml, sources: sources, cluster: cluster, dir: t.TempDir()}
	j.want(j.run(0)["out"], "1 7")
	users.splits[0] = append(users.splits[0], memRow{"a", 9, 50})
	j.want(j.run(0)["out"], "2 7")

	// Too many rows to wait.
	const many = 60_000 // twice as many as wait for a table that has ended
	for n := range int64(many) {
		clicks.splits[0] = append(clicks.splits[0], memRow{"b", n, 100 + n})
	}
	clicks.splits = closedAt(200+many, clicks.splits...)
	j.want(j.run(0)["out"], lookedUp(0, many, 8)...)
	if strings.Contains(j.log.String(), "lack them") {
		t.Errorf("a warning although no change was too late: %s", &j.log)
	}
	users.splits[0] = append(users.splits[0], memRow{"b", 10, 70})
	j.want(j.run(0)["out"], "3 9")
	if !strings.Contains(j.log.String(), "the rows that joined has joined up to then lack them") {
		t.Errorf("no warning of the change that came too late: %s", &j.log)
	}
}
