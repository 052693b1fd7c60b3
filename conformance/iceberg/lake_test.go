//go:build unix

package iceberg

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
)

const allReaders = "pyiceberg duckdb java"

// publicReads is the bucket's policy, for PublicBucket.java.
const publicReads = `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::lake/*"}]}`

func TestMain(m *testing.M) { rig.Main(m) }

func TestJavaCatalog(t *testing.T) {
	t.Parallel()
	shared := lake{store: rig.StartMinIO(t)}
	if err := shared.store.Client.SetBucketPolicy(t.Context(), rig.Bucket, publicReads); err != nil {
		t.Fatal(err)
	}
	shared.catalog = startCatalog(t, shared.store)
	shared.peers = startPeers(t, shared.store, shared.catalog)
	t.Run("faults", func(t *testing.T) { survivesFaults(shared.in(t)) }) // by itself, since it kills the store
	for name, test := range map[string]func(lake){
		"types": writesEveryType, "table's types": writesTheTablesTypes, "partitions": writesEveryPartitioning,
		"other writer": sharesItsTables, "upkeep": staysInBounds,
		"dropped": noticesAnotherTable, "set back": noticesLostCommits, "altered": followsAlterations,
		"setups": namesRemedies, "credentials": renewsCredentials, "example": runsTheExample, "changes": appendsChanges,
		"many tables": copiesManyTables, "database": copiesADatabase,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(shared.in(t))
		})
	}
}

// lake is a store, a catalog and their readers, as one test sees them.
type lake struct {
	*testing.T
	store   *rig.Store
	catalog string // its URL
	peers   *rig.Script
}

func (l lake) in(t *testing.T) lake {
	l.T = t
	return l
}

// startCatalog starts Server.java, and returns its URL.
func startCatalog(t *testing.T, store *rig.Store) string {
	java := install.Need(t, "java")
	files, _ := filepath.Glob("java/*")
	dir := install.Once(t, "iceberg-java", files,
		[]string{"mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "-DoutputDirectory=jars"},
		[]string{"javac", "-cp", "jars/*", "-sourcepath", ".", "-d", "classes", "Server.java"})
	port := rig.FreePort(t)
	rig.Start(t, "the catalog", func() *exec.Cmd {
		cmd := exec.Command(java, "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dsun.net.httpserver.nodelay=true",
			"-cp", "classes:jars/*", "Server", port, store.Endpoint())
		cmd.Dir = dir
		return cmd
	})
	rig.AwaitPort(t, "127.0.0.1:"+port)
	return "http://127.0.0.1:" + port
}

// startPeers starts peers.py. Its packages lie over those of the other tests: it shares their pyarrow, but needs the
// DuckDB for which the extensions were built.
func startPeers(t *testing.T, store *rig.Store, catalog string) *rig.Script {
	python := install.Python(t)
	dir := install.Once(t, "iceberg-python", []string{"requirements.txt"},
		[]string{python, "-m", "pip", "install", "--quiet", "--no-compile", "--no-deps", "--upgrade", "--target", "packages", "-r", "requirements.txt"})
	cmd := exec.Command(python, "peers.py", store.Endpoint(), catalog)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+filepath.Join(dir, "packages"), "HOME="+t.TempDir(), "TMPDIR="+t.TempDir())
	return rig.StartScript(t, cmd)
}

// must calls a function of peers.py.
func (l lake) must(call ...string) string {
	l.Helper()
	result, err := l.peers.Try(l, call...)
	if err != nil {
		l.Fatal(err)
	}
	return result
}

// py evaluates expressions of PyIceberg's on a table, and returns the value of the last.
func (l lake) py(table string, expressions ...string) (value string) {
	l.Helper()
	for _, e := range expressions {
		value = l.must("evaluate", table, e)
	}
	return value
}

// compare returns an error unless some readers find the rows of a query in a table, also under each condition.
func (l lake) compare(readers, table, rows string, conditions ...string) error {
	l.Helper()
	_, err := l.peers.Try(l, append([]string{"compare", readers, table, "from scan", rows}, conditions...)...)
	return err
}

// expect compares with all readers, and audits the table's metadata.
func (l lake) expect(table, rows string, conditions ...string) {
	l.Helper()
	l.expectOf(allReaders, table, rows, conditions...)
	l.must("audit", table)
}

func (l lake) expectOf(readers, table, rows string, conditions ...string) {
	l.Helper()
	if err := l.compare(readers, table, rows, conditions...); err != nil {
		l.Error(err)
	}
}

// sink returns the YAML of a sink that creates its table.
func (l lake) sink(from, table string, options ...string) string {
	return fmt.Sprintf("{from: %s, iceberg: {catalog: %s, endpoint: %q, table: %q, create: true, %s}}", from, l.catalog, l.store.Endpoint(), table, strings.Join(options, ", "))
}

// job is a pipeline that ends by itself. Its source reads the folder INPUT.
type job struct {
	lake
	yaml, input, data string
	files             int
}

func (l lake) newJob(yaml string) *job {
	return &job{lake: l, yaml: yaml, input: l.TempDir(), data: l.TempDir()}
}

// add writes the rows of a query to the input.
func (j *job) add(rows string) {
	j.Helper()
	j.files++
	j.must("query", fmt.Sprintf("copy (%s) to '%s/%03d.parquet'", rows, j.input, j.files))
}

// succeeds runs a command on the pipeline, and expects some words in what it returns.
func (j *job) succeeds(command string, words ...string) string {
	j.Helper()
	return j.command(command, true, words)
}

func (j *job) fails(command string, words ...string) string {
	j.Helper()
	return j.command(command, false, words)
}

func (j *job) command(line string, succeeds bool, words []string) string {
	j.Helper()
	args := append(strings.Fields(line), rig.WriteFile(j, "p.yaml", strings.ReplaceAll(j.yaml, "INPUT", j.input)))
	switch args[0] {
	case "run":
		args = append(args, "--data", j.data, "--listen", "none", "--admin-listen", "none")
	case "plan", "pipeline":
		args = append(args, "--data", j.data)
	}
	out, said, err := rig.Millrace(j, args...)
	if said += out; (err == nil) != succeeds || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(said, w) }) {
		j.Fatalf("%s: %v, want success: %v, and %q in:\n%s", line, err, succeeds, words, said)
	}
	return said
}
