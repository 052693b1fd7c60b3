package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// inFolder moves the test to a new directory with these files.
func inFolder(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCreatedPipelinesRun(t *testing.T) {
	examples, _ := filepath.Abs("../examples")
	const odd = "~/it's [1] #${HOME}${{X}}.csv"
	inFolder(t, map[string]string{
		odd: "${HOME}: #at,\"a\nb]\",in,\"it's \"\"${HOME}\"\" where x: 1\",rows\n" +
			"03/04/2026,x,1,2.50,a\n03/04/2026,x,4,1.00,b\n03/04/2026,y,1,1.00,c\n",
		"deep.json":  `{"a.b": 7, "o": {"x y": 1.5, "at": 1767225600000}, "null": null, "<<": "x"}`,
		"total.csv":  "k,amount\na,1\n,2\n" + strings.Repeat("a,1\n", 100) + "Total,103\n",
		"groups.csv": "k,amount\na,1\na,2\nSubtotal,3\na,4\nSubtotal,4\nTotal,7\n",
		"trail.json": `{"Records": [{"eventTime": "2026-03-04T10:00:00Z", "bytes": 7}]}`,
		"p/1.log":    "time=2026-01-01T00:00:00Z msg=\"a b\" bytes=2\n",
		"p/2.log":    "time=2026-01-01T00:00:00Z msg=c bytes=3\n",
	})
	samples := []struct{ sample, want string }{
		{odd, "Z 2 3.50 1 4 set y"},
		{"deep.json", "2026-01-01T00:01:00Z 1 7 7 1.5 1.5"},
		{"p/*.log", "2026-01-01T00:01:00Z 2 5"},
		{"total.csv", "set - 1 2 set a 101 101"},
		{"groups.csv", "a 3 7"},
		{"trail.json", "2026-03-04T10:01:00Z 1 7"},
		{examples + "/revenue/orders.csv", "sale 2026-03-28T00:00:00Z 2026-03-29T00:00:00Z 3 1311.2"},
		{examples + "/web-log/access.log", "404 2026-03-10T08:00:00Z 2026-03-10T08:01:00Z 3 459"},
		{examples + "/ssh-bruteforce/auth.log", "CRON 20"},
		{examples + "/stock/changes.jsonl", "set lamp-417 Desk lamp 36"},
	}
	for _, c := range samples[:testseed.Size(3, len(samples))] {
		t.Run(filepath.Base(c.sample), func(t *testing.T) {
			millrace(t, "", "create", c.sample, "--out", "p.yaml", "--force").want(t, 0, "millrace run p.yaml\n")
			o := millrace(t, "", "run", "p.yaml", "--data", t.TempDir(), "--sync", "os", "--parallelism", "1", "--listen", "127.0.0.1:0", "--admin-listen", "none")
			o.stdout = strings.Join(strings.Fields(o.stdout), " ")
			o.want(t, 0, c.want)
		})
	}
}

func TestCreateFromATopic(t *testing.T) {
	inFolder(t, nil)
	addr, _ := server(t, t.TempDir())
	t.Setenv("MILLRACE_BROKERS", addr)
	millrace(t, "", "create", "sales").want(t, 1, "found no file sales, so looked for a topic")
	millrace(t, "", "topic", "create", "sales").want(t, 0)
	millrace(t, "", "create", "sales", "-b", addr).want(t, 2, "topic sales: it is empty")
	millrace(t, `{"amount": 4711}`+"\n", "produce", "sales").want(t, 0)
	millrace(t, "", "create", "sales").want(t, 0, "millrace run sales_summary.yaml --brokers="+addr+"\n")
	t.Setenv("MILLRACE_CONFIG_DIR", t.TempDir())
	t.Setenv("MILLRACE_BROKERS", "")
	millrace(t, "", "profile", "create", "dev", "-b", addr).want(t, 0)
	millrace(t, "", "create", "sales", "--profile", "dev", "--out", "named.yaml").want(t, 0, "run named.yaml --profile=dev\n")
	millrace(t, "", "create", "named.yaml", "--profile", "dev").want(t, 1, "topic named.yaml")
	millrace(t, "", "profile", "use", "dev").want(t, 0)
	millrace(t, "", "create", "sales", "--out", "current.yaml").want(t, 0, "run current.yaml --brokers="+addr+"\n")
	run := start(t, "run", "sales_summary.yaml", "--brokers="+addr, "--data", t.TempDir(), "--admin-listen", "none")
	run.untilRows(t)
	outcome{status: run.stop(t), stdout: run.stdout.String()}.want(t, 0, "sum_amount", "4711")
}

func TestCreateFindsTheNumbers(t *testing.T) {
	inFolder(t, map[string]string{
		"m/jan.csv":  "January\nk,amount\nx,1\nx,2\ny,3\n",
		"m/feb.csv":  "February\namount,note,k\n4,a,x\n5,b,y\n",
		"trips":      "at,lat,lon,amount\n2026-01-01,52.10,13.40,7\n",
		"shifts.csv": "date,time,shop\n" + strings.Repeat("2026-01-01,08:00,a\n2026-01-01,16:00,b\n", 3),
		"app.log":    strings.Repeat("size=1\n", 300) + "size=1.5\n",
	})
	millrace(t, "", "create", "m/*", "--out", "-").want(t, 0, "amount: int64\n", "sum(amount)")
	millrace(t, "", "create", "trips", "--out", "-").want(t, 0, "sum(amount)", "min(lat)")
	millrace(t, "", "create", "shifts.csv", "--out", "-").want(t, 0, "by: [shop]")
	millrace(t, "", "create", "app.log", "--out", "-").want(t, 0, "size: float(")
}

func TestCreateExplainsWrongPaths(t *testing.T) {
	inFolder(t, map[string]string{"d/a.csv": "n\n1\n"})
	for args, want := range map[string]string{
		"d":               "a pattern such as 'd/*'",
		"d/a.csv d/b.csv": "quote a pattern",
		"d/*.log":         "no file matches",
		"book.xlsx":       "file book.xlsx does not exist",
		"d/a.csv --out d": "--out d is a folder",
		"--demo --out e/": "--out e/ is a folder",
	} {
		millrace(t, "", strings.Fields("create "+args)...).want(t, 2, want)
	}
}

func TestCreateKeepsFiles(t *testing.T) {
	files := map[string]string{"a.csv": "n\n1\n", "a.yaml": "mine", "millrace.schema.json": "{}"}
	inFolder(t, files)
	millrace(t, "", "create", "a.csv").want(t, 2, "a.yaml already exists")
	millrace(t, "", "create", "a.csv", "--out", "./a.csv", "--force").want(t, 2, "the sample itself")
	millrace(t, "", "create", "a.csv", "--out", "-").want(t, 0, "pipeline: a\n")
	millrace(t, "", "create", "a.csv", "--out", "b c.yaml").want(t, 0, "kept a schema that differs", "run 'b c.yaml'")
	for name, want := range files {
		if got, _ := os.ReadFile(name); string(got) != want {
			t.Errorf("%s is now %q", name, got)
		}
	}
}

func TestCreateDemo(t *testing.T) {
	inFolder(t, nil)
	millrace(t, "", "create", "--demo", "--out", "try/demo.yaml").want(t, 0)
	millrace(t, "", "lint", "try").want(t, 0, "pipeline demo is valid, 0 warnings")
	text, _ := os.ReadFile("try/demo.yaml")
	line, _, _ := strings.Cut(string(text), "\n")
	schema, err := os.ReadFile(filepath.Join("try", strings.TrimPrefix(line, "# yaml-language-server: $schema=")))
	if string(schema) != millrace(t, "", "schema").stdout {
		t.Errorf("%q does not lead to the schema: %v", line, err)
	}
}
