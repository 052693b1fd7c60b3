package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/icebergtest"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// TestJoinsOfAReleaseResume: the release was killed with regular joins and shared sets in its state, and an
// open delivery to each of two Iceberg tables. Only one of the tables had committed it.
func TestJoinsOfAReleaseResume(t *testing.T) {
	t.Parallel()
	for _, archive := range stateArchives(t, "joins") {
		fromCheckpointAndChangelog(t, archive, func(t *testing.T, dir string) *background {
			lake, addr := loadLake(t, filepath.Join(dir, "lake.json")), ownAddress(t)
			pipeline := joinsPipeline(t, filepath.Dir(archive), lake)
			b := start(t, "run", pipeline, "--data", filepath.Join(dir, "data"), "--listen", addr, "--verbose")
			b.until(t, "running joins")
			feedJoins(t, b, addr, "joins", 2)
			want, err := os.ReadFile(filepath.Join(filepath.Dir(archive), "joins.want"))
			if err != nil {
				t.Fatal(err)
			}
			if got := finishJoins(t, b, addr, dir, lake); got != string(want) {
				t.Errorf("the results are\n%s\nwant\n%s", got, want)
			}
			return b
		})
	}
}

// TestJoinOfAReleaseKeepsWholeRows: a fresh start would store fewer columns, in a layout that the release refuses.
func TestJoinOfAReleaseKeepsWholeRows(t *testing.T) {
	t.Parallel()
	for _, archive := range stateArchives(t, "running") {
		dir := t.TempDir()
		unpack(t, archive, dir)
		text, err := os.ReadFile(filepath.Join(filepath.Dir(archive), "running.yaml"))
		if err != nil {
			t.Fatal(err)
		}
		fewer := strings.NewReplacer("\nsinks:\n", "\n  fewer: {from: order_plans, map: {order: order}}\nsinks:\n", "{from: order_plans, topic", "{from: fewer, topic")
		pipeline := filepath.Join(t.TempDir(), "running.yaml")
		if err := os.WriteFile(pipeline, []byte(fewer.Replace(string(text))), 0o600); err != nil {
			t.Fatal(err)
		}
		plan := millrace(t, "", "plan", pipeline, "--data", dir)
		plan.want(t, 0)
		if !regexp.MustCompile(`order_plans .*kept`).MatchString(plan.stdout) {
			t.Errorf("%s: the join's state is not kept:\n%s", archive, plan.stdout)
		}
	}
}

// fromCheckpointAndChangelog continues an archive as it is, and again without its checkpoints. resume returns
// the command that has logged the run.
func fromCheckpointAndChangelog(t *testing.T, archive string, resume func(t *testing.T, dir string) *background) {
	for _, from := range []string{"checkpoint", "changelog"}[:testseed.Size(1, 2)] {
		t.Run(filepath.Base(filepath.Dir(archive))+"/"+from, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			unpack(t, archive, dir)
			if from == "changelog" {
				if err := os.RemoveAll(filepath.Join(dir, "data", "state")); err != nil {
					t.Fatal(err)
				}
			}
			said := resume(t, dir).stderr.String()
			if strings.Contains(said, "does not continue the checkpoint") || strings.Contains(said, "damaged") {
				t.Errorf("the release's checkpoint was not used:\n%s", said)
			}
		})
	}
}

// joinsInput returns the lines of each topic in a third of the input. The archives depend on the first two.
// Pages and orders recur in later thirds, where only the state can tell that they are not new.
func joinsInput(third int) map[string][]string {
	rows := map[string][]string{}
	add := func(topic, format string, args ...any) {
		rows[topic] = append(rows[topic], fmt.Sprintf(format+"\n", args...))
	}
	for i := range 60 { // enough for a join to move the rows of a key into blocks
		add("views", `{"user": "ann", "page": %d, "at": "2026-01-01T00:0%d:00Z"}`, i%40+15*third, third)
		add("views", `{"user": "bob", "page": %d, "at": "2026-01-01T00:0%d:00Z"}`, i%25+7*(2-third), third)
	}
	add("orders", `{"user": "ann", "item": 1}`)
	add("orders", `{"user": "bob", "item": %d}`, 2+third)
	add("orders", `{"user": "cyd", "item": %d}`, 5+third)
	add("refunds", `{"item": %d, "amount": %d}`, []int{4, 9, 2}[third], 10+third)
	add("users", `{"user": %q, "plan": "p%d"}`, []string{"ann", "bob", "ann"}[third], third)
	if third == 2 {
		add("views", `{"user": "cyd", "page": 1, "at": "2026-01-02T00:00:00Z"}`) // closes the window
	}
	return rows
}

var joinsTopics = []string{"users", "refunds", "orders", "views"}

// feedJoins produces a third of the input, and waits until b has committed it.
func feedJoins(t *testing.T, b *background, addr, pipeline string, third int) {
	t.Helper()
	ctx := testwait.Context(t)
	conn, err := client.Connect(ctx, client.ConnectOptions{ClientID: "releases-test", Seeds: []string{addr}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	cl := client.New(conn.Cluster(), client.Options{})
	for _, topic := range joinsTopics {
		millrace(t, strings.Join(joinsInput(third)[topic], ""), "produce", topic, "--brokers", addr).want(t, 0)
		var total int64
		for i := range third + 1 {
			total += int64(len(joinsInput(i)[topic]))
		}
		b.waitFor(t, "the end of "+topic, func() bool { return committed(ctx, cl, pipeline, topic) == total })
	}
}

// finishJoins stops a run that has committed all input, which delivers its last rows. It returns the
// rows of all sinks, sorted.
func finishJoins(t *testing.T, b *background, addr, dir string, lake *icebergtest.Server) string {
	t.Helper()
	b.waitFor(t, "the window to close", func() bool { return len(currentRows(t, addr, "stream.hourly")) > 0 })
	if status := b.stop(t); status != 0 {
		t.Fatalf("it ended with status %d:\n%s", status, b.stderr.String())
	}
	addr, node := server(t, filepath.Join(dir, "data"))
	defer node.stop(t)
	results := map[string][]string{}
	for _, topic := range []string{"stream.hourly", "table.paired", "table.planned", "table.refunded"} {
		results[topic] = currentRows(t, addr, topic)
	}
	for _, table := range lakeTables {
		results[table] = slices.Sorted(slices.Values(lake.Rows(table)))
	}
	return joinSections(results)
}

// joinSections is the inverse of sections.
func joinSections(results map[string][]string) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(results)) {
		fmt.Fprintf(&text, "# %s\n%s\n", name, strings.Join(results[name], "\n"))
	}
	return text.String()
}

// joinsPipeline copies a release's joins.yaml with the lake's address, since parallel tests share their environment.
func joinsPipeline(t *testing.T, release string, lake *icebergtest.Server) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(release, "joins.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	return file(t, "joins.yaml", strings.ReplaceAll(string(text), "${LAKE_URL}", lake.URL))
}

var lakeTables = []string{"shop.orders", "shop.reach"}

// keptLake is an archive's lake.json: the content of a catalog and its store.
type keptLake struct {
	Tables  map[string]*icebergtest.Table
	Objects map[string][]byte
}

func startLake(t *testing.T) *icebergtest.Server {
	lake := icebergtest.Start()
	t.Cleanup(lake.Close)
	return lake
}

func loadLake(t *testing.T, path string) *icebergtest.Server {
	t.Helper()
	var kept keptLake
	text, err := os.ReadFile(path)
	if err = cmp.Or(err, json.Unmarshal(text, &kept)); err != nil {
		t.Fatal(err)
	}
	lake := startLake(t)
	for name, table := range kept.Tables {
		lake.SetTable(name, table)
	}
	for url, content := range kept.Objects {
		lake.Put(url, content)
	}
	return lake
}
