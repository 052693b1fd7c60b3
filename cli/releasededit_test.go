package cli

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// The edits of these tests remove the calls that are named in removedCalls, and give added ones the name addedCall.
const addedCall = "added"

var removedCalls = []string{"users", "products"}

// shopEdits remove, reorder, reword and add calls of each kind of aggregate in running.yaml. None both loses and gains
// one, which would need consent.
var shopEdits = []string{
	"        spread: variance(rate)\n", "        added: max(id)\n        spread: variance(rate)\n",
	"{n: count(), total: sum(rate), low: min(cost), ads: count_distinct(ad),", "{ads: count_distinct(ad), added: count_distinct(id), total: sum((rate)), n: count(), low: min(cost),",
	"{n: count(), spend: sum(cost)}", "{spend: sum(cost), added: min(id), n: count()}",
	"compute: {high: max(price)}}", "compute: {high: max((price))}}",
	"{session: 20s}, compute: {n: count(), ads: count_distinct(ad)}", "{session: 20s}, compute: {added: sum(id), ads: count_distinct(ad), n: count()}",
	"on_change, compute: {n: count()}", "on_change, compute: {added: sum(id), n: count()}",
	"{n: count(), users: count_distinct(user), middle: median(price)}", "{middle: median(price), n: count()}",
	"{n: count(), ads: count_distinct(ad), middle: median(price)}", "{middle: median(price), added: sum(id), n: count(), ads: count_distinct(ad)}",
	"{n: count(), sum: sum(total), high: max(total),", "{added: min(total), high: max(total), n: count(), sum: sum(total),",
}

// TestColumnsOfAReleaseAreEditedWithoutInput: the input that a release had read was deleted, and then the calls of
// its aggregates were edited. The calls that stay keep their state, and a new one is right or null.
func TestColumnsOfAReleaseAreEditedWithoutInput(t *testing.T) {
	t.Parallel()
	for _, release := range stateReleases(t) {
		if !testseed.Full() && filepath.Base(release) != "a2684968" {
			continue
		}
		t.Run(filepath.Base(release), func(t *testing.T) {
			t.Parallel()
			old, pipeline := t.TempDir(), editedFile(t, filepath.Join(release, "running.yaml"), shopEdits...)
			unpack(t, filepath.Join(release, "running.tar.gz"), old)
			trimTopics(t, old, "clicks", "payments", "changes")
			got := runShop(t, pipeline, old, 1, "--rebuild-state", "all")
			counted := map[string]int{}
			for topic, want := range runShop(t, pipeline, t.TempDir(), 0) {
				if topic != "stream.percentiles" { // the release kept them only roughly
					counted[topic] = wantEditedRows(t, topic, got[topic], want)
				}
			}
			for _, topic := range []string{"stream.tumbling", "stream.hopping", "stream.cumulative", "stream.sessions", "table.early"} {
				if counted[topic] == 0 {
					t.Errorf("no window of %s has the new call's value, though some began after the edit", topic)
				}
			}
			if rows := len(got["table.by_status"]); counted["table.by_status"] != rows {
				t.Errorf("%d of %d rows have the new call's value, though a table keeps its input", counted["table.by_status"], rows)
			}
		})
	}
}

// TestSharedSetsOfAReleaseAreEditedWithoutInput does the same for distinct counts that the release kept in one set.
func TestSharedSetsOfAReleaseAreEditedWithoutInput(t *testing.T) {
	t.Parallel()
	for _, archive := range stateArchives(t, "joins") {
		fromCheckpointAndChangelog(t, archive, func(t *testing.T, dir string) *background {
			trimTopics(t, filepath.Join(dir, "data"), "views", "orders", "refunds")
			lake, addr := loadLake(t, filepath.Join(dir, "lake.json")), ownAddress(t)
			pipeline := editedFile(t, joinsPipeline(t, filepath.Dir(archive), lake),
				", products: sum(page * item)", "",
				`        of_ann: count_distinct(page) where user == "ann"`, "        added: count_distinct(page) where user != 'ann'\n        of_ann: count_distinct(page) where user == 'ann'",
				"        pages: count_distinct(page)\n        early:", "        pages: count_distinct((page))\n        early:")
			b := start(t, "run", pipeline, "--data", filepath.Join(dir, "data"), "--listen", addr, "--verbose", "--rebuild-state", "hourly")
			b.until(t, "running joins")
			feedJoins(t, b, addr, "joins", 2)
			want, err := os.ReadFile(filepath.Join(filepath.Dir(archive), "joins.want"))
			if err != nil {
				t.Fatal(err)
			}
			got := sections(finishJoins(t, b, addr, dir, lake))
			for name, rows := range sections(string(want)) {
				if !slices.Contains(lakeTables, name) {
					wantEditedRows(t, name, got[name], rows)
				} else if !slices.Equal(got[name], rows) {
					t.Errorf("%s has %q, want %q", name, got[name], rows)
				}
			}
			return b
		})
	}
}

// editedFile copies a pipeline's file, and replaces the first text of each pair by the second.
func editedFile(t *testing.T, path string, pairs ...string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text := string(content)
	for pair := range slices.Chunk(pairs, 2) {
		if strings.Count(text, pair[0]) != 1 {
			t.Fatalf("%s does not have %q once", path, pair[0])
		}
		text = strings.Replace(text, pair[0], pair[1], 1)
	}
	return file(t, filepath.Base(path), text)
}

// trimTopics deletes all records of some topics in a data directory.
func trimTopics(t *testing.T, dir string, topics ...string) {
	t.Helper()
	addr, node := server(t, dir)
	defer node.stop(t)
	millrace(t, "", slices.Concat([]string{"topic", "trim"}, topics, []string{"--before", "end", "--brokers", addr})...).want(t, 0)
}

// sections returns the rows of each sink in the text of finishJoins.
func sections(text string) map[string][]string {
	all := map[string][]string{}
	for _, section := range strings.Split("\n"+strings.TrimSpace(text), "\n# ")[1:] {
		lines := strings.Split(section, "\n")
		all[lines[0]] = lines[1:]
	}
	return all
}

// wantEditedRows compares rows of JSON by the columns that an edit has kept. It returns how many have a value of the
// added call, which must be the wanted one.
func wantEditedRows(t *testing.T, name string, got, want []string) (counted int) {
	t.Helper()
	project := func(rows []string, dropped ...string) (projected []string) {
		for _, text := range rows {
			var row map[string]json.RawMessage
			if err := json.Unmarshal([]byte(text), &row); err != nil {
				t.Fatalf("%s has %q: %v", name, text, err)
			}
			if added := string(row[addedCall]); dropped == nil && (added == "" || added == "null") {
				continue
			}
			maps.DeleteFunc(row, func(column string, _ json.RawMessage) bool {
				return slices.Contains(dropped, column) || slices.Contains(removedCalls, column)
			})
			sorted, _ := json.Marshal(row) // it has just been decoded
			projected = append(projected, string(sorted))
		}
		return slices.Sorted(slices.Values(projected))
	}
	if g, w := project(got, addedCall), project(want, addedCall); !slices.Equal(g, w) || len(w) == 0 {
		t.Errorf("%s lacks %q and has too many: %q", name, surplus(w, g), surplus(g, w))
	}
	withValues := project(got)
	if wrong := surplus(withValues, project(want)); len(wrong) > 0 {
		t.Errorf("the new call of %s is neither right nor null in %q", name, wrong)
	}
	return len(withValues)
}
