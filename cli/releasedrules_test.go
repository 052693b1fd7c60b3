package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// keeprules_test.go has the input of these tests, and writes their archives.

// A crossing is a way in which a pipeline leaves a former rule, and keeps its state.
type crossing struct {
	release, pipeline string
	refused           bool     // the file is refused as it is
	says              []string // what the refusal or the warning must say
	edits             []string // pairs of a text and its replacement, as the message asks
	flags             []string // of one run, as the message asks
	want              []string // the table after all three portions, worked out from the input
}

var crossings = []crossing{
	{release: "01e7e26", pipeline: "lists", refused: true, says: []string{"put float(...) around"},
		edits: []string{"'sum(items, .price)'", "'float(sum(items, .price))'", "max(sum(items, .price))", "max(float(sum(items, .price)))"},
		want:  []string{`{"total":7.25,"largest":2.5}`}},
	{release: "01e7e26", pipeline: "debezium", refused: true, says: []string{"format: {debezium: {zone: UTC}}"},
		edits: []string{"format: debezium", "format: {debezium: {zone: UTC}}"},
		want:  []string{`{"days":2,"n":14}`}},
	{release: "a2684968", pipeline: "literals", refused: true, says: []string{"put float(...) around"},
		edits: []string{"sum(price * (1 + 0.25))", "sum(float(price * (1 + 0.25)))"},
		want:  []string{`{"shop":"x","gross":7.5}`, `{"shop":"y","gross":3.125}`, `{"shop":"z","gross":0.625}`}},
	{release: "a2684968", pipeline: "rounded", says: []string{"the earlier rows stay as they were computed", "--rebuild-state counts"},
		want: []string{`{"rounded":1,"orders":3}`, `{"rounded":3,"orders":1}`, `{"rounded":4,"orders":1}`}},
	{release: "a2684968", pipeline: "empty", refused: true, says: []string{"--rebuild-state best"},
		flags: []string{"--rebuild-state", "best"},
		want:  []string{`{"n":29,"rank":1}`}},
	{release: "a2684968", pipeline: "tried", refused: true, says: []string{"--rebuild-state sums"},
		flags: []string{"--rebuild-state", "sums"},
		want:  []string{`{"shop":"x","orders":3,"noted":null}`, `{"shop":"y","orders":1,"noted":7}`, `{"shop":"z","orders":1,"noted":3}`}},
	{release: "90e5ba2f", pipeline: "prefix", refused: true, says: []string{"its former name with a rename behind the join"},
		edits: []string{"least: {from: joined,", "renamed: {from: joined, rename: {shop_owner: owner}}\n  least: {from: renamed,"},
		want: []string{
			`{"shop":"x","n":1,"owner":{"name":"Ann"},"rank":1}`, `{"shop":"y","n":4,"owner":{"name":"Bob"},"rank":1}`, `{"shop":"z","n":17,"owner":{"name":"Cyd"},"rank":1}`,
		}},
	{release: "a31245e9", pipeline: "percentile", refused: true, says: []string{"(sort(collect(X)))[greatest(ceil(F * cardinality(collect(X)))::int, 1)]"},
		edits: []string{"percentile_disc(0.5) WITHIN GROUP (ORDER BY n)", "(sort(collect(n)))[greatest(ceil(0.5 * cardinality(collect(n)))::int, 1)]"},
		want:  []string{`{"shop":"x","median":2}`, `{"shop":"y","median":4}`, `{"shop":"z","median":17}`}},
	{release: "a31245e9", pipeline: "first", refused: true, says: []string{"ORDER BY at::timestamptz"},
		edits: []string{"ORDER BY at) AS r", "ORDER BY at::timestamptz) AS r"},
		want:  []string{`{"shop":"x","n":1,"before":null}`, `{"shop":"y","n":4,"before":null}`, `{"shop":"z","n":17,"before":null}`}},
	{release: "a31245e9", pipeline: "integers", refused: true, says: []string{"declare the summed columns int32"},
		edits: []string{"n: int64", "n: int32"},
		want:  []string{`{"shop":"x","half":5}`, `{"shop":"y","half":2}`, `{"shop":"z","half":8}`}},
	{release: "a31245e9", pipeline: "integers", refused: true, says: []string{"write div(a, b)"},
		edits: []string{"sum(n) / 2", "div(sum(n), 2)"},
		want:  []string{`{"shop":"x","half":5}`, `{"shop":"y","half":2}`, `{"shop":"z","half":8}`}},
	{release: "a31245e9", pipeline: "integers", refused: true, says: []string{"run once with --rebuild-state halves"},
		flags: []string{"--rebuild-state", "halves"},
		want:  []string{`{"shop":"x","half":5.5}`, `{"shop":"y","half":2}`, `{"shop":"z","half":8.5}`}},
	{release: "c3066ce2", pipeline: "local", says: []string{"the earlier rows stay as they were computed", "--rebuild-state times"},
		want: []string{
			`{"time":"2025-10-26T00:30:00Z","orders":2}`, `{"time":"2025-10-26T00:40:00Z","orders":1}`,
			`{"time":"2025-10-26T00:45:00Z","orders":1}`, `{"time":"2026-03-29T02:30:00Z","orders":1}`,
		}},
	{release: "c3066ce2", pipeline: "branches", refused: true, says: []string{"remove the casts to timestamp"},
		edits: []string{"at::timestamp", "at"},
		want: []string{
			`{"branch":"x","time":"2025-10-26T00:30:00Z","orders":1}`, `{"branch":"x","time":"2025-10-26T00:45:00Z","orders":1}`,
			`{"branch":"x","time":"2025-10-26T01:30:00Z","orders":1}`, `{"branch":"y","time":"2025-10-26T00:40:00Z","orders":1}`,
			`{"branch":"z","time":"2026-03-29T02:30:00Z","orders":1}`,
		}},
	{release: "v0.3.0", pipeline: "products", refused: true, says: []string{"(a::float8 * b)::numeric"},
		edits: []string{"price * rate", "(price::float8 * rate)::numeric"},
		want:  []string{`{"shop":"x","rounded":3.01,"total":3.00}`, `{"shop":"y","rounded":0.63,"total":0.63}`, `{"shop":"z","rounded":0.25,"total":0.25}`}},
	{release: "v0.3.0", pipeline: "text", says: []string{"the earlier rows stay as they were computed", "--rebuild-state hours"},
		want: []string{`{"hour":"00","orders":3}`, `{"hour":"01","orders":1}`, `{"hour":"02","orders":1}`}},
}

// TestStateOfFormerRulesIsKept: the input is gone, so the results are right only if the state is kept.
func TestStateOfFormerRulesIsKept(t *testing.T) {
	testseed.Slow(t)
	for _, c := range crossings {
		t.Run(c.pipeline, func(t *testing.T) { c.check(t, c.release+"/rules.tar.gz", 1) })
		if c.release != "v0.3.0" {
			t.Run(c.pipeline+" after v0.3.0", func(t *testing.T) { c.check(t, "v0.3.0/rules-of-"+c.release+".tar.gz", 2) })
		}
	}
}

// check continues an archive, which has read so many portions of the input.
func (c crossing) check(t *testing.T, archive string, read int) {
	run := c.open(t, archive)
	for portion := read; portion < len(ruleOrders); portion++ {
		writeRuleInput(t, ".", portion)
	}
	if c.refused {
		run("plan", nil).want(t, exitFailed, c.says...)
		run("run", nil).want(t, exitFailed, c.says...)
		run("run", c.edits, c.flags...).want(t, 0)
	} else {
		run("plan", nil).want(t, 0, c.says...)
		run("run", nil).want(t, 0, c.says...)
	}
	run("run", c.edits).want(t, 0)
	c.wantTable(t)
}

// open unpacks an archive into a new working directory. It returns a function that gives the edited file to a command.
func (c crossing) open(t *testing.T, archive string) func(command string, edits []string, flags ...string) outcome {
	text, err := os.ReadFile(filepath.Join("testdata/state", c.release, "rule-"+c.pipeline+".yaml"))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	unpack(t, filepath.Join("testdata/state", archive), dir)
	t.Chdir(dir)
	return func(command string, edits []string, flags ...string) outcome {
		args := []string{command, file(t, "p.yaml", strings.NewReplacer(edits...).Replace(string(text))), "--data", "data"}
		if command == "run" {
			args = slices.Concat(args[:2], runFlags, []string{"--sync", "os"})
		}
		return millrace(t, "", append(args, flags...)...)
	}
}

func (c crossing) wantTable(t *testing.T) {
	t.Helper()
	addr, _ := server(t, "data")
	if got := currentRows(t, addr, c.pipeline); !slices.Equal(got, c.want) {
		t.Errorf("the table has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(c.want, "\n"))
	}
}

// TestStateOfFormerRulesIsRebuilt: with its input back, the unedited file gets the results of the present rules.
func TestStateOfFormerRulesIsRebuilt(t *testing.T) {
	for _, c := range []crossing{
		{release: "a2684968", pipeline: "literals", flags: []string{"--rebuild-state", "sums"},
			want: []string{`{"shop":"x","gross":7.5000}`, `{"shop":"y","gross":3.1250}`, `{"shop":"z","gross":0.6250}`}},
		{release: "a31245e9", pipeline: "percentile", flags: []string{"--rebuild-state", "medians"},
			want: []string{`{"shop":"x","median":2}`, `{"shop":"y","median":4}`, `{"shop":"z","median":17}`}},
	} {
		t.Run(c.pipeline, func(t *testing.T) {
			run := c.open(t, c.release+"/rules.tar.gz")
			for portion := range ruleOrders {
				writeRuleInput(t, ".", portion)
			}
			run("run", nil).want(t, exitFailed, strings.Join(c.flags, " "))
			run("run", nil, c.flags...).want(t, 0)
			c.wantTable(t)
		})
	}
}
