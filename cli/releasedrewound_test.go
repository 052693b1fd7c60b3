package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// TestRewindOfAReleaseIsContinued: the release stamped orders of 1, 2, 4, 8, 16 and 32 cents, and another producer
// added 1000. The release rewound its chain to the order of 4, and later to that of 16, which has yet to be read again.
func TestRewindOfAReleaseIsContinued(t *testing.T) {
	t.Parallel()
	for _, archive := range stateArchives(t, "rewound") {
		today, dir := release{filepath.Dir(archive), program(t)}, t.TempDir()
		unpack(t, archive, dir)
		addr, _ := server(t, dir)
		wantStamps(t, addr, map[int]int{1: 1, 2: 1, 4: 2, 8: 1, 16: 1, 32: 1, 1000: 1})

		stop := today.startRewound(t, addr)
		defer stop()
		orderAndWait(t, addr, 64, 1127)
		wantStamps(t, addr, map[int]int{1: 1, 2: 1, 4: 2, 8: 1, 16: 2, 32: 2, 64: 1, 1000: 1})

		_, kill := today.startWorker(t, addr, "newcomer.yaml")
		defer kill()
		produceTo(t, addr, "views", 0, viewWithExtras(0, "02T04:00"))
		untilRows(t, addr, "table.ordered", `{"cents":1127}`)
		untilRows(t, addr, "table.refunds", `{"cents":1001}`)
		// The view of 02:10 precedes two earlier ones, which count only if the release's headers hold the watermark back.
		untilRows(t, addr, "stream.hourly",
			`{"window_start":"2026-01-01T00:00:00Z","window_end":"2026-01-01T01:00:00Z","n":2}`,
			`{"window_start":"2026-01-01T02:00:00Z","window_end":"2026-01-01T03:00:00Z","n":1}`)
		// This view has waited in the release's state, with its undeclared fields.
		untilRows(t, addr, "stream.best", `{"page":9,"at":"2026-01-01T02:10:00Z","client":{"name":"app","build":[1,9]},"rank":1,"price":9.50}`)
	}
}

// TestChainReturnsToRewindPointsOfARelease: without the release's points, the order of 1 cent would be written again too.
// The rewind comes before any worker runs, because new points replace old ones.
func TestChainReturnsToRewindPointsOfARelease(t *testing.T) {
	t.Parallel()
	for _, archive := range stateArchives(t, "rewound") {
		today, dir := release{filepath.Dir(archive), program(t)}, t.TempDir()
		unpack(t, archive, dir)
		addr, _ := server(t, dir)
		today.rewindToOrder(t, addr, 2)
		stop := today.startRewound(t, addr)
		defer stop()
		orderAndWait(t, addr, 64, 1127)
		wantStamps(t, addr, map[int]int{1: 1, 2: 2, 4: 3, 8: 2, 16: 2, 32: 2, 64: 1, 1000: 1})
	}
}

// startRewound starts a worker of rewound.yaml and one of tally.yaml.
func (r release) startRewound(t *testing.T, addr string) (stop func()) {
	t.Helper()
	writer, _ := r.startWorker(t, addr, "rewound.yaml")
	reader, _ := r.startWorker(t, addr, "tally.yaml")
	writer.until(t, "running rewound")
	reader.until(t, "running tally")
	return func() {
		writer.stop(t)
		reader.stop(t)
	}
}

// rewindToOrder rewinds rewound.yaml and tally.yaml to the time at which an order arrived.
func (r release) rewindToOrder(t *testing.T, addr string, cents int) {
	t.Helper()
	r.run(t, t.TempDir(), "pipeline", "rewind", r.pipeline(t, "rewound.yaml", "", ""), "--to", stampsOf(t, addr)[cents][0],
		"--downstream", "--reader", r.pipeline(t, "tally.yaml", "", ""), "--yes", "--brokers", addr)
}

// orderAndWait produces an order, and waits until tally.yaml has reached the total.
func orderAndWait(t *testing.T, addr string, cents, total int) {
	t.Helper()
	produceTo(t, addr, "orders", 0, fmt.Sprintf(`{"cents": %d}`, cents))
	untilRows(t, addr, "table.tally", fmt.Sprintf(`{"cents":%d}`, total))
}

// untilRows waits until currentRows returns exactly these rows.
func untilRows(t *testing.T, addr, topic string, want ...string) {
	t.Helper()
	untilOutput(t, topic, "topic", "list", "--brokers", addr)
	testwait.For(t, func() error {
		if got := currentRows(t, addr, topic); !slices.Equal(got, want) {
			return fmt.Errorf("%s has the rows %s, want %s", topic, got, want)
		}
		return nil
	})
}

// wantStamps checks how often each order was written, and that all its copies have the same time of arrival.
func wantStamps(t *testing.T, addr string, want map[int]int) {
	t.Helper()
	copies := map[int]int{}
	for cents, times := range stampsOf(t, addr) {
		copies[cents] = len(times)
		if slices.Min(times) != slices.Max(times) {
			t.Errorf("the order of %d cents has several times of arrival: %s", cents, times)
		}
	}
	if !maps.Equal(copies, want) {
		t.Fatalf("the copies of each order are %v, want %v", copies, want)
	}
}

// stampsOf returns the time of arrival in each copy of an order, outdated or not, by the order's cents.
func stampsOf(t *testing.T, addr string) map[int][]string {
	t.Helper()
	stamps := map[int][]string{}
	for _, row := range currentRows(t, addr, "stream.stamped") {
		var order struct {
			Cents int
			Seen  string
		}
		if err := json.Unmarshal([]byte(row), &order); err != nil {
			t.Fatal(err)
		}
		stamps[order.Cents] = append(stamps[order.Cents], order.Seen)
	}
	return stamps
}

// viewWithExtras returns a view at a day and time of January, with fields that rewound.yaml does not declare.
func viewWithExtras(page int, at string) string {
	return fmt.Sprintf(`{"page":%d,"at":"2026-01-%s:00Z","client":{"name":"app","build":[1,%[1]d]},"price":%[1]d.50}`, page, at)
}
