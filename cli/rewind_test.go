package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestRewindOfAFinishedCSVPipeline(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	path := file(t, "p.yaml", "pipeline: once\nsources: {in: {file: "+file(t, "in.csv", "n\n1\n2\n")+", format: csv, schema: {n: int64}}}\nsinks: {out: {from: in, topic: out}}\n")
	millrace(t, "", "run", path, "--data", data, "--listen", "none").want(t, exitOK)
	shown := millrace(t, "", "pipeline", "rewind", path, "--to", "earliest", "--data", data, "--yes")
	shown.want(t, exitOK, "at its next run: run it, or send SIGHUP")
	if !strings.Contains(strings.Join(strings.Fields(shown.stdout), " "), "source in 0 2 it is read again") {
		t.Errorf("the header counts as a row:\n%s", shown.stdout)
	}
}

func TestRewindWarnsOfAnAcceptedGap(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	path := file(t, "totals.yaml", shopTotals)
	millrace(t, "{\"amount\":1}\n{\"amount\":2}", "produce", "orders", "-b", addr).want(t, exitOK)
	w := start(t, "run", path, "-b", addr, "--data", t.TempDir(), "--listen", "none")
	untilOutput(t, `"rows_in": 2,`, "pipeline", "list", "-b", addr, "-o", "json")
	w.stop(t)
	millrace(t, "", "topic", "trim", "orders", "--before", "1", "-b", addr).want(t, exitOK)
	millrace(t, "", "pipeline", "rewind", path, "--to", "2020-01-31T12:00:00.125Z", "--accept-gap", "--dry-run", "-b", addr).
		want(t, exitOK, "to 2020-01-31T12:00:00.125Z", "\nWarning: totals and other results can lack data")
}

// The preview said that rows are joined with a table, although the pipeline had no join.
func TestRewindMentionsOnlyAJoinThatExists(t *testing.T) {
	t.Parallel()
	shops, orders := file(t, "shops.csv", "shop,city\n1,Bonn\n"), file(t, "orders.csv", "shop\n1\n")
	for operator, joins := range map[string]bool{
		"from: shops, aggregate: {by: [city], compute: {n: count()}}": false,
		"from: {left: orders, right: shops}, join: {on: shop}":        true,
	} {
		data := t.TempDir()
		path := file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources:
  shops: {file: %q, format: csv, schema: {shop: int64, city: string}, table: {key: [shop]}}
  orders: {file: %q, format: csv, schema: {shop: int64}}
operators: {result: {%s}}
sinks: {out: {from: result, topic: out}, copy: {from: orders, topic: copy}}`, shops, orders, operator))
		millrace(t, "", "run", path, "--data", data, "--listen", "none", "--admin-listen", "none").want(t, exitOK)
		shown := millrace(t, "", "pipeline", "rewind", path, "--to", "earliest", "--data", data, "--dry-run")
		if shown.want(t, exitOK, "keeps its position"); strings.Contains(shown.stdout, "joined") != joins {
			t.Errorf("with %s:\n%s", operator, shown.stdout)
		}
	}
}

// From another working directory, a rewind said that an intact in.csv had lost its rows. It also spoke of windows
// where there were none.
func TestRewindNamesThePathThatItTried(t *testing.T) {
	for window, reopens := range map[string]bool{"": false, "window: {tumbling: 1h}, ": true} {
		data, elsewhere := t.TempDir(), t.TempDir()
		path := file(t, "p.yaml", `pipeline: once
sources: {in: {file: in.csv, format: csv, schema: {at: timestamp}, event_time: {field: at, out_of_order: 0s}}}
operators: {total: {from: in, aggregate: {`+window+`compute: {n: count()}}}}
sinks: {out: {from: total, topic: out}}`)
		t.Chdir(filepath.Dir(file(t, "in.csv", "at\n2020-01-01T00:00:00Z\n")))
		millrace(t, "", "run", path, "--data", data, "--listen", "none", "--admin-listen", "none").want(t, exitOK)
		rewind := []string{"pipeline", "rewind", path, "--to", "-1h", "--data", data, "--dry-run"}
		shown := millrace(t, "", rewind...)
		if shown.want(t, exitOK, "keeps its position"); strings.Contains(shown.stdout, "windows that it feeds") != reopens {
			t.Errorf("with %q:\n%s", window, shown.stdout)
		}
		t.Chdir(elsewhere)
		millrace(t, "", rewind...).want(t, exitFailed, filepath.Join(elsewhere, "in.csv"))
	}
}
