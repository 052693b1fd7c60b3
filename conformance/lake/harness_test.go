//go:build unix

package lake

import (
	"fmt"
	"os/exec"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// peers is a process of peers.py.
type peers struct {
	t      *testing.T
	script *rig.Script
}

func startPeers(t *testing.T) *peers {
	t.Helper()
	return &peers{t, rig.StartScript(t, exec.Command(install.Python(t), "peers.py"))}
}

func (p *peers) try(call ...string) (string, error) {
	p.t.Helper()
	return p.script.Try(p.t, call...)
}

func (p *peers) must(call ...string) string {
	p.t.Helper()
	result, err := p.try(call...)
	if err != nil {
		p.t.Fatal(err)
	}
	return result
}

// compare returns an error unless DuckDB answers a query with want.
func (p *peers) compare(want, format string, args ...any) error {
	p.t.Helper()
	sql := fmt.Sprintf(format, args...)
	got, err := p.try("query", sql)
	if err == nil && got != want {
		return fmt.Errorf("%s:\n%.1000s\nwant\n%s", sql, got, want)
	}
	return err
}

func (p *peers) expect(want, format string, args ...any) {
	p.t.Helper()
	if err := p.compare(want, format, args...); err != nil {
		p.t.Fatal(err)
	}
}

// expectSame compares the rows of two queries, with their repeats.
func (p *peers) expectSame(a, b string) {
	p.t.Helper()
	p.expect("", "((%s) except all (%s)) union all ((%[2]s) except all (%[1]s)) limit 3", a, b)
}

// filesIn returns DuckDB's table of all Parquet files below a directory.
func filesIn(dir string) string {
	return fmt.Sprintf("read_parquet('%s/**/*.parquet', union_by_name = true)", dir)
}

// store is a server, and the peers that read it.
type store struct {
	*rig.Store
	*peers
}

// onEachStore runs a test on MinIO and on SeaweedFS.
func onEachStore(t *testing.T, test func(*testing.T, *store)) {
	for name, start := range rig.Stores {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, &store{peers: startPeers(t), Store: start(t)})
		})
	}
}

// copyOf returns DuckDB's table of a local copy of a folder.
func (s *store) copyOf(folder string) string {
	s.t.Helper()
	dir := s.t.TempDir()
	s.must("download", s.Address, "lake/"+folder, dir)
	return filesIn(dir)
}

// runOnce runs a pipeline that ends by itself, and returns what it prints.
func runOnce(t *testing.T, data, pipeline string, flags ...string) string {
	t.Helper()
	return rig.Must(t, append(runArgs(t, data, pipeline), flags...)...)
}

func runArgs(t *testing.T, data, pipeline string) []string {
	return []string{"run", rig.WriteFile(t, "pipeline.yaml", pipeline), "--data", data, "--listen", "none", "--admin-listen", "none"}
}
