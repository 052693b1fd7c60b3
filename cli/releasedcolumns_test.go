package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// columnEdits removes, reorders or rewords calls in each kind of aggregate of running.yaml. The columns that it
// removes are those in removedColumns.
var columnEdits = strings.NewReplacer(
	"        mean: avg(rate)\n", "",
	"n: count(), total: sum(rate), low: min(cost), ads: count_distinct(ad), ids: collect(id)", "ids: collect(id), ads: count_distinct(ad), low: min(cost), n: count(), total: sum(rate)",
	"n: count(), spend: sum(cost)", "spend: sum(cost), n: count()",
	"high: max(price)", "high: max((price))",
	"{n: count(), ads: count_distinct(ad)}", "{ads: count_distinct(ad), n: count()}",
	"n: count(), users: count_distinct(user), middle: median(price)", "middle: median(price), n: count()",
	"{spend: sum(cost)}", "{spend: sum((cost))}",
	"n: count(), ads: count_distinct(ad), middle: median(price)", "middle: median(price), ads: count_distinct(ad), n: count()",
	"sum: sum(total), high: max(total), middle: median(total), users: count_distinct(user)", "middle: median(total), high: max(total), sum: sum(total)",
	"n: count(), last_user: previous(user)", "last_user: previous(user), n: count()",
)

var removedColumns = map[string]string{"stream.tumbling": "mean", "stream.trailing": "users", "table.by_status": "users"}

// TestColumnsOfAReleaseAreEdited: the first run after the upgrade has other columns, and needs no flag.
func TestColumnsOfAReleaseAreEdited(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	for _, archive := range stateArchives(t, "running") {
		file, err := os.ReadFile(filepath.Join(filepath.Dir(archive), "running.yaml"))
		pipeline, old := filepath.Join(t.TempDir(), "running.yaml"), t.TempDir()
		if err == nil {
			err = os.WriteFile(pipeline, []byte(columnEdits.Replace(string(file))), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		unpack(t, archive, old)
		millrace(t, "", "plan", pipeline, "--data", old).want(t, 0)
		got := runShop(t, pipeline, old, 1)
		for topic, rows := range runShop(t, pipeline, t.TempDir(), 0) {
			g, w := byColumn(t, got[topic], removedColumns[topic]), byColumn(t, rows, "")
			if topic != "stream.percentiles" && !slices.Equal(g, w) {
				t.Errorf("%s of %s lacks %q and has too many: %q", topic, archive, surplus(w, g), surplus(g, w))
			}
		}
	}
}

// byColumn returns sorted rows of JSON with their columns in the order of their names, and without one of them.
func byColumn(t *testing.T, rows []string, without string) (sorted []string) {
	t.Helper()
	for _, row := range rows {
		var columns map[string]json.RawMessage
		if err := json.Unmarshal([]byte(row), &columns); err != nil {
			t.Fatal(err)
		}
		delete(columns, without)
		text, _ := json.Marshal(columns)
		sorted = append(sorted, string(text))
	}
	slices.Sort(sorted)
	return sorted
}
