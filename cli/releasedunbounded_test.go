package cli

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// The release has read earlierClicks, and the tests add laterClicks. Under a bound of 0s, the clicks 5 and 9 are late.
var (
	earlierClicks = []string{
		clickAt(1, "a", "00:00:10"), clickAt(2, "b", "00:00:20"), clickAt(2, "b", "00:00:20"), clickAt(3, "a", "00:00:50"),
		clickAt(4, "a", "00:01:10"), clickAt(6, "b", "00:03:40"), clickAt(7, "a", "00:03:50"), clickAt(5, "a", "00:00:05"),
	}
	laterClicks = []string{
		clickAt(7, "a", "00:03:50"), clickAt(8, "b", "00:04:05"), clickAt(9, "b", "00:01:30"), clickAt(10, "z", "02:00:00"), clickAt(11, "z", "05:00:00"),
	}
)

// The final results of all clicks, each as the ad, the window's start and the count.
var (
	finalMinutes = []string{"a 00:00:00 2", "a 00:01:00 1", "a 00:03:00 2", "b 00:00:00 2", "b 00:03:00 1", "b 00:04:00 1", "z 02:00:00 1"}
	finalHops    = []string{
		"a 23:59:00 2", "a 00:00:00 3", "a 00:01:00 1", "a 00:02:00 2", "a 00:03:00 2",
		"b 23:59:00 2", "b 00:00:00 2", "b 00:02:00 1", "b 00:03:00 2", "b 00:04:00 1", "z 01:59:00 1", "z 02:00:00 1",
	}
	finalSessions = []string{"a 00:00:10 3", "a 00:03:50 2", "b 00:00:20 2", "b 00:03:40 2", "z 02:00:00 1"}
)

// TestStatedBoundContinuesARelease: the release's sources named no bound, which then meant 0s.
func TestStatedBoundContinuesARelease(t *testing.T) {
	t.Parallel()
	today, addr := serveArchive(t, "v0.3.0", "unbounded")
	for _, name := range []string{"windows", "shared", "shared", "closed", "once"} {
		startOn(t, addr, today.withBound(t, name))
	}
	produceTo(t, addr, "clicks", 0, laterClicks...)
	untilCounts(t, addr, "windows:tumbling", finalMinutes...)
	untilCounts(t, addr, "windows:query", finalMinutes...)
	untilCounts(t, addr, "shared:shared", finalMinutes...)
	untilCounts(t, addr, "windows:live", append([]string{"z 05:00:00 1"}, finalMinutes...)...)
	untilCounts(t, addr, "windows:hopping", finalHops...)
	untilCounts(t, addr, "windows:sessions", finalSessions...)
	untilCommitted(t, addr, len(earlierClicks)+len(laterClicks), "closed", "once")
	untilCounts(t, addr, "closed:closed", "a 00:00:00 2", "a 00:01:00 1", "b 00:00:00 2")
	untilOutput(t, "[1,2,3,4,6,7,8,10]", "query", "SELECT array_agg(id ORDER BY id) AS ids FROM once", "-o", "json", "--brokers", addr)
}

// TestAReleasesFinalWindowsNeedAChoice: as a table, the windows would have counted twice in their topics.
func TestAReleasesFinalWindowsNeedAChoice(t *testing.T) {
	t.Parallel()
	today, addr := serveArchive(t, "v0.3.0", "unbounded")
	millrace(t, "", "plan", today.pipeline(t, "windows.yaml", "", ""), "--brokers", addr).want(t, exitUsage, "out_of_order: 0s")
	files := []string{today.pipeline(t, "windows.yaml", ", key: ad", ""), today.pipeline(t, "shared.yaml", "", ""), today.pipeline(t, "closed.yaml", "", "")}
	for _, path := range files {
		for _, command := range []string{"plan", "run"} {
			millrace(t, "", command, path, "--brokers", addr).want(t, exitFailed, "its windows were final", "out_of_order: 0s", "--rebuild-state")
		}
		startOn(t, addr, path, "--rebuild-state", "all")
	}
	produceTo(t, addr, "clicks", 0, laterClicks...)
	minutes := []string{"a 00:00:00 3", "a 00:01:00 1", "b 00:00:00 2"}
	untilCounts(t, addr, "closed:closed", minutes...)
	minutes = append(minutes, "a 00:03:00 2", "b 00:01:00 1", "b 00:03:00 1", "b 00:04:00 1", "z 02:00:00 1", "z 05:00:00 1")
	for _, sinkOrTopic := range []string{"windows:tumbling", "tumbling", "windows:query", "windows:live", "shared:shared"} {
		untilCounts(t, addr, sinkOrTopic, minutes...)
	}
	untilCounts(t, addr, "windows:sessions", "a 00:00:05 4", "a 00:03:50 2", "b 00:00:20 2", "b 00:01:30 1", "b 00:03:40 2", "z 02:00:00 1", "z 05:00:00 1")
}

// TestAReleasesTableIsRebuiltByEventTime: the release kept click 5, which it had read last.
func TestAReleasesTableIsRebuiltByEventTime(t *testing.T) {
	t.Parallel()
	today, addr := serveArchive(t, "v0.3.0", "unbounded")
	startOn(t, addr, today.pipeline(t, "latest.yaml", "", ""), "--rebuild-state", "all")
	untilOutput(t, "[6,7]", "query", "SELECT array_agg(id ORDER BY id) AS ids FROM 'latest:latest'", "-o", "json", "--brokers", addr)
}

// TestAReadersWindowsAreNotReplaced: hours.yaml has counted the final minutes, and would count the corrected ones again.
func TestAReadersWindowsAreNotReplaced(t *testing.T) {
	t.Parallel()
	today, addr := serveArchive(t, "v0.3.0", "unbounded-chain")
	millrace(t, "", "run", today.pipeline(t, "minutes.yaml", "", ""), "--rebuild-state", "all", "--brokers", addr).want(t, exitFailed, "pipeline hours", "a new topic")
}

// TestStatedBoundContinuesAChainOfARelease: the reader's open hour has the minutes that the release wrote.
func TestStatedBoundContinuesAChainOfARelease(t *testing.T) {
	t.Parallel()
	today, addr := serveArchive(t, "v0.3.0", "unbounded-chain")
	startOn(t, addr, today.withBound(t, "minutes"))
	startOn(t, addr, today.withBound(t, "hours"))
	startOn(t, addr, today.pipeline(t, "overall.yaml", "", ""))
	produceTo(t, addr, "clicks", 0, laterClicks...)
	untilCounts(t, addr, "minutes:minutes", finalMinutes...)
	untilCounts(t, addr, "hours:hours", "00:00:00 9", "02:00:00 1")
	untilRows(t, addr, "overall", `{"n":13}`)
}

// TestAReleasesReaderOfATableMustChoose: the release let peak.yaml read a table's topic as a stream.
func TestAReleasesReaderOfATableMustChoose(t *testing.T) {
	t.Parallel()
	today, addr := serveArchive(t, "v0.3.0", "unbounded-chain")
	const changes = "topic: {name: ads, changes: true}"
	for _, command := range []string{"plan", "run"} {
		millrace(t, "", command, today.pipeline(t, "peak.yaml", "", ""), "--brokers", addr).want(t, 1, "pipeline minutes writes a table", "table: {key: [ad]}", changes)
	}
	startOn(t, addr, today.pipeline(t, "peak.yaml", "topic: ads", changes))
	startOn(t, addr, today.withBound(t, "minutes"))
	produceTo(t, addr, "clicks", 0, laterClicks...)
	untilRows(t, addr, "peak", `{"n":6}`)
	millrace(t, "", "create", "ads", "--brokers", addr, "--out", "-").want(t, 0, "key:\n        - ad\n")
}

// TestCorrectedWindowsOfAReleaseResume: the earlier clicks are deleted, so only the state has them.
func TestCorrectedWindowsOfAReleaseResume(t *testing.T) {
	t.Parallel()
	today, addr := serveArchive(t, "v0.4.0", "corrected")
	millrace(t, "", "topic", "trim", "clicks", "--before", "end", "--brokers", addr).want(t, 0)
	for _, name := range []string{"windows", "shared", "shared", "latest"} {
		startOn(t, addr, today.pipeline(t, name+".yaml", "", ""))
	}
	produceTo(t, addr, "clicks", 0, laterClicks...)
	for _, sink := range []string{"windows:tumbling", "windows:query", "windows:live", "shared:shared"} {
		untilCounts(t, addr, sink, "a 00:00:00 3", "a 00:01:00 1", "a 00:03:00 2",
			"b 00:00:00 2", "b 00:01:00 1", "b 00:03:00 1", "b 00:04:00 1", "z 02:00:00 1", "z 05:00:00 1")
	}
	untilCounts(t, addr, "windows:hopping", "a 23:59:00 3", "a 00:00:00 4", "a 00:01:00 1", "a 00:02:00 2", "a 00:03:00 2",
		"b 23:59:00 2", "b 00:00:00 3", "b 00:01:00 1", "b 00:02:00 1", "b 00:03:00 2", "b 00:04:00 1",
		"z 01:59:00 1", "z 02:00:00 1", "z 04:59:00 1", "z 05:00:00 1")
	untilCounts(t, addr, "windows:sessions", "a 00:00:05 4", "a 00:03:50 2", "b 00:00:20 2", "b 00:01:30 1", "b 00:03:40 2", "z 02:00:00 1", "z 05:00:00 1")
	untilOutput(t, "[7,8,11]", "query", "SELECT array_agg(id ORDER BY id) AS ids FROM 'latest:latest'", "-o", "json", "--brokers", addr)
}

// serveArchive starts a server on a copy of a release's archive.
func serveArchive(t *testing.T, version, name string) (today release, addr string) {
	t.Helper()
	today = release{filepath.Join("testdata/state", version), program(t)}
	dir := t.TempDir()
	unpack(t, filepath.Join(today.dir, name+".tar.gz"), dir)
	addr, _ = server(t, dir)
	return today, addr
}

// withBound returns a copy of a pipeline whose source states the bound that the release supplied.
func (r release) withBound(t *testing.T, name string) string {
	t.Helper()
	column := "at"
	if name == "hours" {
		column = "window_start"
	}
	return r.pipeline(t, name+".yaml", "event_time: "+column, "event_time: {field: "+column+", out_of_order: 0s}")
}

// startOn starts a worker without local state.
func startOn(t *testing.T, addr, pipeline string, flags ...string) *background {
	t.Helper()
	dir := t.TempDir()
	return start(t, append([]string{"run", pipeline, "--brokers", addr, "--data", dir, "--worker", filepath.Base(dir)}, flags...)...)
}

func clickAt(id int, ad, clock string) string {
	return fmt.Sprintf(`{"id": %d, "ad": %q, "at": "2026-01-01T%sZ"}`, id, ad, clock)
}

// untilCommitted waits until the pipelines have committed so many clicks.
func untilCommitted(t *testing.T, addr string, clicks int, pipelines ...string) {
	t.Helper()
	conn, err := client.Connect(t.Context(), client.ConnectOptions{ClientID: "releases-test", Seeds: []string{addr}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	cl := client.New(conn.Cluster(), client.Options{})
	for _, name := range pipelines {
		testwait.Until(t, name+" to commit all clicks", func() bool { return committed(t.Context(), cl, name, "clicks") == int64(clicks) })
	}
}

// untilCounts waits until a query of the source returns exactly these windows, in any order.
func untilCounts(t *testing.T, addr, source string, want ...string) {
	t.Helper()
	want = slices.Sorted(slices.Values(want))
	testwait.For(t, func() error {
		o := millrace(t, "", "query", source, "-o", "json", "--brokers", addr)
		if got := countsOf(t, slices.Collect(strings.Lines(o.stdout))); !slices.Equal(got, want) {
			return fmt.Errorf("%s has the windows %q, want %q\n%s", source, got, want, o.stderr)
		}
		return nil
	})
}

// countsOf returns the ad, the window's start and the count of each row, sorted.
func countsOf(t *testing.T, rows []string) (counts []string) {
	t.Helper()
	for _, text := range rows {
		var row struct {
			Ad    string
			Start time.Time `json:"window_start"`
			N     int
		}
		if err := json.Unmarshal([]byte(text), &row); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		counts = append(counts, strings.TrimSpace(fmt.Sprint(row.Ad, " ", row.Start.UTC().Format(time.TimeOnly), " ", row.N)))
	}
	slices.Sort(counts)
	return counts
}
