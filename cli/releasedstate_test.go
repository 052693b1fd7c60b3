package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/testkit/upgradesteps"
)

// testdata/state/README.md describes the archives that these tests continue.

// TestKilledReleaseResumes: the release was killed with state of every kind, in a checkpoint and
// in the changelog's tail. The results are those of today's program alone.
func TestKilledReleaseResumes(t *testing.T) {
	t.Parallel()
	for _, release := range stateReleases(t) {
		if !testseed.Full() && filepath.Base(release) != "a2684968" {
			continue // that one has the most kinds of state
		}
		pipeline, whole := filepath.Join(release, "running.yaml"), t.TempDir()
		want := runShop(t, pipeline, whole, 0)
		for _, from := range []string{"checkpoint", "changelog", "checkpoint, spilling", "changelog, spilling", "checkpoint, spread", "shards"}[:testseed.Size(1, 6)] {
			archive := filepath.Join(release, "running.tar.gz")
			if from == "shards" {
				archive = filepath.Join(release, "spread.tar.gz")
				if _, err := os.Stat(archive); err != nil {
					continue
				}
			}
			t.Run(filepath.Base(release)+"/"+from, func(t *testing.T) {
				t.Parallel()
				old := t.TempDir()
				unpack(t, archive, old)
				if strings.HasPrefix(from, "changelog") {
					if err := os.RemoveAll(filepath.Join(old, "state")); err != nil {
						t.Fatal(err)
					}
				}
				millrace(t, "", "plan", pipeline, "--data", old).want(t, 0)
				half := 1
				if strings.HasSuffix(from, "spilling") {
					runSpilling(t, pipeline, old, func(addr string, node *background) { feedShop(t, node, addr, 1, 2) })
					half = 2
				}
				if strings.HasSuffix(from, "spread") {
					runSpread(t, pipeline, old)
					half = 2
				}
				got := runShop(t, pipeline, old, half)
				for topic, w := range want {
					switch g := got[topic]; {
					case len(w) == 0:
						t.Errorf("%s has no rows: the test tests nothing", topic)
					case topic == "stream.percentiles":
						wantClose(t, g, w)
					case !slices.Equal(g, w):
						t.Errorf("%s lacks %q and has too many: %q", topic, surplus(w, g), surplus(g, w))
					}
				}
			})
		}
	}
}

// TestEndedReleaseResumes: the release read a file to its end and wrote provisional results, and
// then the file grew. Every row of a single run is written once, and is the last of its key.
func TestEndedReleaseResumes(t *testing.T) {
	for _, archive := range stateArchives(t, "ended") {
		release := filepath.Dir(archive)
		t.Run(filepath.Base(release), func(t *testing.T) {
			old, whole := t.TempDir(), t.TempDir()
			unpack(t, archive, old)
			before := csvRows(t, filepath.Join(old, "tumbling.csv"))
			for _, dir := range []string{old, whole} {
				t.Chdir(dir)
				writeClicks(t, dir, 2)
				millrace(t, "", "run", filepath.Join(release, "ended.yaml"), "--data", "data", "--listen", "none", "--sync", "os").want(t, 0)
			}
			if got := csvRows(t, filepath.Join(old, "tumbling.csv")); !slices.Equal(got[:len(before)], before) {
				t.Errorf("the rows that the release wrote have changed: %q", got)
			}
			// The numbers are how many of the first columns identify a result.
			for name, key := range map[string]int{"tumbling.csv": 2, "sessions.csv": 2, "once.csv": 1, "totals.csv": 2} {
				got, want := csvRows(t, filepath.Join(old, name)), csvRows(t, filepath.Join(whole, name))
				if g, w := lastRows(got, key), lastRows(want, key); !slices.Equal(g, w) || len(w) < 5 {
					t.Errorf("%s lacks %q and has too many: %q", name, surplus(w, g), surplus(g, w))
				}
				if n := len(slices.Compact(slices.Sorted(slices.Values(got)))); n != len(got) {
					t.Errorf("%s repeats %d rows", name, len(got)-n)
				}
			}
		})
	}
}

// TestSpilledReleaseResumes: the release's state had spilled to disk, and then the file grew.
func TestSpilledReleaseResumes(t *testing.T) {
	testseed.Slow(t)
	for _, archive := range stateArchives(t, "spilled") {
		old, whole := t.TempDir(), t.TempDir()
		unpack(t, archive, old)
		for _, dir := range []string{old, whole} {
			t.Chdir(dir)
			writeVisits(t, dir, 2)
			visits, err := os.ReadFile("visits.jsonl")
			closesTheDay := `{"user": 0, "page": "/", "at": "2026-01-02T00:01:00Z"}` + "\n"
			if err := errors.Join(err, os.WriteFile("visits.jsonl", append(visits, closesTheDay...), 0o644)); err != nil {
				t.Fatal(err)
			}
			millrace(t, "", "run", filepath.Join(filepath.Dir(archive), "spilled.yaml"), "--data", "data", "--listen", "none").want(t, 0)
		}
		for name, key := range map[string]int{"totals.csv": 2, "once.csv": 1, "best.csv": 1} {
			got, want := lastRows(csvRows(t, filepath.Join(old, name)), key), lastRows(csvRows(t, filepath.Join(whole, name)), key)
			if !slices.Equal(got, want) || len(want) < visitors {
				t.Errorf("%s of %s has %d rows, and one run has %d or others", name, archive, len(got), len(want))
			}
		}
	}
}

const visitors = 6000

// writeVisits writes a file with so many visits of each user, all on one day.
func writeVisits(t *testing.T, dir string, rounds int) {
	t.Helper()
	var rows []byte
	for i := range rounds * visitors {
		at := time.Date(2026, 1, 1, 0, 0, i, 0, time.UTC)
		rows = fmt.Appendf(rows, `{"user": %d, "page": "/%0100d", "at": %q}`+"\n", i%visitors, i%7, at.Format(time.RFC3339))
	}
	if err := os.WriteFile(filepath.Join(dir, "visits.jsonl"), rows, 0o644); err != nil {
		t.Fatal(err)
	}
}

// stateArchives returns the archive of a pipeline from each release that has it, in a directory from afterUpgradeSteps.
func stateArchives(t *testing.T, pipeline string) []string {
	t.Helper()
	dir, err := filepath.Abs("testdata/state")
	archives, _ := filepath.Glob(filepath.Join(dir, "*", pipeline+".tar.gz"))
	if err != nil || len(archives) == 0 {
		t.Fatalf("no release has %s: %v", pipeline, err)
	}
	for i, archive := range archives {
		archives[i] = filepath.Join(afterUpgradeSteps(t, filepath.Dir(archive)), filepath.Base(archive))
	}
	return archives
}

// afterUpgradeSteps returns a copy of a release's directory, whose pipelines have had the changelog's upgrade steps.
func afterUpgradeSteps(t *testing.T, release string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), filepath.Base(release))
	if err := os.CopyFS(dir, os.DirFS(release)); err != nil {
		t.Fatal(err)
	}
	if err := upgradesteps.ApplyToFiles(filepath.Base(release), dir, "*.yaml"); err != nil {
		t.Fatal(err)
	}
	return dir
}

// stateReleases returns the directories of the releases that have the archive running.
func stateReleases(t *testing.T) (releases []string) {
	t.Helper()
	for _, archive := range stateArchives(t, "running") {
		releases = append(releases, filepath.Dir(archive))
	}
	return releases
}

// shopTopics lists tables before the streams that are joined with them.
var shopTopics = []string{"ads", "users", "changes", "payments", "clicks"}

// shopInput returns the lines of each topic in the first (0) or second (1) half of the input. The
// second ends a week later, so that all windows close. The archives depend on the first.
func shopInput(half int) map[string][]string {
	const clicks = 200
	rng := rand.New(rand.NewPCG(uint64(half), 2))
	rows := map[string][]string{}
	add := func(topic, format string, args ...any) {
		rows[topic] = append(rows[topic], fmt.Sprintf(format+"\n", args...))
	}
	user := func() string { return fmt.Sprint("u", rng.IntN(8)) }
	at := func(second int) int64 { return time.Date(2026, 1, 1, 0, 0, second, 0, time.UTC).UnixMilli() }
	const click = `{"id": %d, "ad": "a%d", "user": %q, "price": %s, "rate": %.3f, "cost": %.2f, "at": %d}`

	for ad := range 4 * (1 - half) {
		add("ads", `{"ad": "a%d", "brand": "b%d", "active": %t}`, ad, ad%2, ad != 1)
	}
	for id := half * clicks; id < (half+1)*clicks; id++ {
		price := fmt.Sprint(100 + rng.IntN(900))
		if rng.IntN(8) == 0 {
			price = "null"
		}
		add("clicks", click, id, rng.IntN(4), user(), price, 1+rng.Float64(), 5+20*rng.Float64(), at(30+2*id-rng.IntN(5)))
		if id%3 == 0 { // some are for clicks of the other half
			add("payments", `{"click": %d, "amount": %d, "at": %d}`, id-rng.IntN(40), rng.IntN(100), at(30+2*id))
		}
		if id%10 == 0 { // ahead of the clicks, so that changes are pending in the join
			add("users", `{"user": %q, "plan": "p%d", "at": %d}`, user(), id, at(90+2*id))
		}
		if id%2 == 0 {
			add("changes", `{"order": %d, "user": %q, "status": %q, "total": %d}`, rng.IntN(40), user(), []string{"open", "paid", "sent", "gone"}[rng.IntN(4)], rng.IntN(50))
		}
	}
	if half == 1 {
		const week = 7 * 24 * 3600
		add("users", `{"user": "u0", "plan": "last", "at": %d}`, at(2*week))
		add("payments", `{"click": -1, "amount": 1, "at": %d}`, at(week))
		add("clicks", click, 2*clicks, 0, "u0", "1", 1.0, 1.0, at(week))
	}
	return rows
}

// produceAds writes the table of ads. It must be there before the pipeline finds it idle, or its
// rows are valid only from today, and match no click.
func produceAds(t *testing.T, addr string) {
	t.Helper()
	millrace(t, strings.Join(shopInput(0)["ads"], ""), "produce", "ads", "--brokers", addr).want(t, 0)
}

// feedShop produces halves of the input, a topic at a time, and waits until b has committed each.
func feedShop(t *testing.T, b *background, addr string, from, to int) {
	t.Helper()
	feedShopWith(t, b, addr, from, to, func() {})
}

// feedShopWith calls beforeEnd before the clicks that close all windows.
func feedShopWith(t *testing.T, b *background, addr string, from, to int, beforeEnd func()) {
	t.Helper()
	conn, err := client.Connect(t.Context(), client.ConnectOptions{ClientID: "releases-test", Seeds: []string{addr}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	cl, total := client.New(conn.Cluster(), client.Options{}), map[string]int64{}
	for half := range to {
		input := shopInput(half)
		for _, topic := range shopTopics {
			// The last rows come apart, so that the changelog is ahead of the checkpoint.
			for rows := range slices.Chunk(input[topic], 180) {
				total[topic] += int64(len(rows))
				if half < from {
					continue
				}
				if half == 1 && topic == "clicks" && rows[0] != input[topic][0] {
					beforeEnd()
				}
				if topic != "ads" { // see produceAds
					millrace(t, strings.Join(rows, ""), "produce", topic, "--brokers", addr).want(t, 0)
				}
				ctx := testwait.Context(t)
				testwait.For(t, func() error { // not b.waitFor, since beforeEnd may have replaced b
					if committed(ctx, cl, "running", topic) != total[topic] {
						return fmt.Errorf("the pipeline does not get to the end of %s:\n%s", topic, &b.stderr)
					}
					return nil
				})
			}
		}
	}
}

// runShop runs the pipeline from a half of the input to its end. It returns the sorted rows of
// each stream that the pipeline writes, and the current rows of each table.
func runShop(t *testing.T, pipeline, dir string, from int, flags ...string) map[string][]string {
	t.Helper()
	if from == 0 {
		addr, node := server(t, dir)
		millrace(t, "", "topic", "create", "ads", "--brokers", addr).want(t, 0)
		produceAds(t, addr)
		node.stop(t)
	}
	addr := ownAddress(t)
	b := start(t, append([]string{"run", pipeline, "--data", dir, "--listen", addr, "--epoch", "20ms"}, flags...)...)
	b.until(t, "running running")
	feedShop(t, b, addr, from, 2)
	if status := b.stop(t); status != 0 {
		t.Fatalf("it ended with status %d:\n%s", status, b.stderr.String())
	}

	addr, node := server(t, dir)
	defer node.stop(t)
	results := map[string][]string{}
	for _, topic := range strings.Fields(millrace(t, "", "topic", "list", "--brokers", addr).stdout) {
		if strings.HasPrefix(topic, "stream.") || strings.HasPrefix(topic, "table.") {
			results[topic] = currentRows(t, addr, topic)
		}
	}
	if len(results) < 20 {
		t.Fatalf("results in %d topics", len(results))
	}
	return results
}

// currentRows returns the sorted rows of a topic named stream.*, or the last row of each key of any other.
func currentRows(t *testing.T, addr, topic string) []string {
	t.Helper()
	o := millrace(t, "", "consume", topic, "--brokers", addr, "--format", `%k\t%s\n`)
	o.want(t, 0)
	rows := map[string]string{}
	for line := range strings.Lines(o.stdout) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		if strings.HasPrefix(topic, "stream.") {
			key = fmt.Sprint(len(rows))
		}
		rows[key] = value
		if value == "" {
			delete(rows, key)
		}
	}
	return slices.Sorted(maps.Values(rows))
}

// afterAllWindows is between the tests' rows and the last one, which is a week later.
var afterAllWindows = time.Date(2026, 1, 4, 0, 0, 0, 0, time.UTC)

// runSpilling runs a pipeline on a data directory with a budget of 0, which no file can ask for. It
// returns once feed has, and the windows have closed, step by step.
func runSpilling(t *testing.T, pipeline, dir string, feed func(addr string, node *background)) {
	t.Helper()
	addr, node := server(t, dir)
	defer node.stop(t)
	text, err := os.ReadFile(pipeline)
	if err != nil {
		t.Fatal(err)
	}
	g, err := dsl.Parse(pipeline, text, dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	g.Options.StateMemory, g.Options.Checkpoint = 0, 3*time.Second // each checkpoint writes a file per store
	p, stop := runGraph(t, g, addr, dir, node)
	defer stop()
	feed(addr, node)
	for i, n := range g.Nodes {
		if n.Op != nil && n.Op.Timing != nil {
			node.waitFor(t, n.Name+" to close its windows", func() bool { return !p.Stats().Nodes[i].Watermark.Before(afterAllWindows) })
		}
	}
	if !slices.ContainsFunc(p.Stats().Nodes, func(n engine.NodeStats) bool { return n.StateEvictions > 0 }) {
		t.Error("nothing was evicted: the test tests nothing")
	}
}

// runGraph runs a pipeline with the state of a node's data directory, until stop is called. It logs to the node's output.
func runGraph(t *testing.T, g *dsl.Graph, addr, dir string, node *background) (p *engine.Pipeline, stop func()) {
	t.Helper()
	conn, err := client.Connect(t.Context(), client.ConnectOptions{ClientID: "releases-test", Seeds: []string{addr}})
	if err != nil {
		t.Fatal(err)
	}
	p, err = engine.Open(engine.Options{
		Graph: g, Cluster: conn.Cluster(), StateDir: filepath.Join(dir, "state", g.Name), Logger: slog.New(slog.NewTextHandler(&node.stderr, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := errors.Join(p.Run(ctx), p.Close()); err != nil {
			t.Error(err)
		}
	})
	return p, func() {
		cancel()
		running.Wait()
		conn.Close()
	}
}

// runSpread feeds the second half to two workers, of which one has the release's checkpoints. While
// windows are still open, it takes options.workers out of their file again.
func runSpread(t *testing.T, pipeline, dir string) {
	t.Helper()
	text, err := os.ReadFile(pipeline)
	data := [2]string{t.TempDir(), t.TempDir()}
	if err = errors.Join(err, os.Rename(filepath.Join(dir, "state"), filepath.Join(data[0], "state"))); err != nil {
		t.Fatal(err)
	}
	addr, node := server(t, dir)
	defer node.stop(t)
	var workers [2]*background
	stop := func(i int) {
		if workers[i] != nil && workers[i].stop(t) != 0 {
			t.Fatalf("worker %d failed:\n%s", i, workers[i].stderr.String())
		}
	}
	deploy := func(pipeline string, shards int) {
		for i := range workers {
			stop(i)
			workers[i] = start(t, "run", pipeline, "--brokers", addr, "--data", data[i], "--worker", fmt.Sprint(i), "--epoch", "20ms")
		}
		testwait.For(t, func() error {
			if lastLayout(t, addr) != (shardCount{Shards: shards}) {
				return fmt.Errorf("the pipeline does not get %d shards:\n%s%s", shards, &workers[0].stderr, &workers[1].stderr)
			}
			return nil
		})
	}
	deploy(file(t, "spread.yaml", strings.Replace(string(text), "options: {", "options: {workers: 2, ", 1)), 2)
	feedShopWith(t, workers[0], addr, 1, 2, func() { deploy(pipeline, 1) })
	stop(0)
	stop(1)
}

type shardCount struct {
	Shards int
	Cut    bool
}

func lastLayout(t *testing.T, addr string) (last shardCount) {
	t.Helper()
	for line := range strings.Lines(millrace(t, "", "consume", "running.splits", "--brokers", addr, "--format", `%k\t%s\n`).stdout) {
		if value, ok := strings.CutPrefix(line, "layout\t"); ok {
			last = shardCount{}
			if err := json.Unmarshal([]byte(value), &last); err != nil {
				t.Fatal(err)
			}
		}
	}
	return last
}

// wantClose compares the numbers in rows of JSON. The release kept percentiles to within 1 %.
func wantClose(t *testing.T, got, want []string) {
	t.Helper()
	var g, w map[string]any
	if len(got) != 1 || len(want) != 1 || json.Unmarshal([]byte(got[0]), &g) != nil || json.Unmarshal([]byte(want[0]), &w) != nil {
		t.Fatalf("got %q, want one object like %q", got, want)
	}
	for name, value := range w {
		x, isNumber := value.(float64)
		if y, _ := g[name].(float64); isNumber && math.Abs(y-x) > x/100 {
			t.Errorf("%s is %v, want about %v", name, g[name], x)
		}
	}
}

// writeClicks writes so many halves of the clicks to a file.
func writeClicks(t *testing.T, dir string, halves int) {
	t.Helper()
	var rows []string
	for half := range halves {
		rows = append(rows, shopInput(half)["clicks"]...)
	}
	if err := os.WriteFile(filepath.Join(dir, "clicks.jsonl"), []byte(strings.Join(rows, "")), 0o644); err != nil {
		t.Fatal(err)
	}
}

func csvRows(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(text))
}

// lastRows returns the last row of each key, sorted. The key is a row's first columns.
func lastRows(rows []string, columns int) []string {
	last := map[string]string{}
	for _, row := range rows {
		last[strings.Join(strings.Split(row, ",")[:columns], ",")] = row
	}
	return slices.Sorted(maps.Values(last))
}

// surplus returns the rows of a that are left when each row of b has cancelled one.
func surplus(a, b []string) []string {
	a = slices.Clone(a)
	for _, row := range b {
		if i := slices.Index(a, row); i >= 0 {
			a = slices.Delete(a, i, i+1)
		}
	}
	return a
}
