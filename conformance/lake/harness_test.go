//go:build unix

package lake

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
)

// TestMain gives every program the test's keys, and none of the developer's.
func TestMain(m *testing.M) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "testkey", "AWS_SECRET_ACCESS_KEY": "testsecret", "AWS_REGION": "us-east-1",
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull} {
		os.Setenv(name, value)
	}
	rig.Main(m)
}

// peers is a process of peers.py.
type peers struct {
	t   *testing.T
	in  *json.Encoder
	out *json.Decoder
}

func startPeers(t *testing.T) *peers {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), install.Python(t), "peers.py")
	cmd.Stderr = os.Stderr
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	return &peers{t, json.NewEncoder(in), json.NewDecoder(out)}
}

func (p *peers) try(call ...string) (string, error) {
	p.t.Helper()
	var answer struct{ Result, Error string }
	if err := p.in.Encode(call); err != nil {
		p.t.Fatal(err)
	}
	if err := p.out.Decode(&answer); err != nil {
		p.t.Fatalf("%q: %v", call, err)
	}
	if answer.Error != "" {
		return "", fmt.Errorf("%q: %s", call, answer.Error)
	}
	return answer.Result, nil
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

// store is a server with the bucket "lake".
type store struct {
	*rig.Process
	*peers
	address string
}

// onEachStore runs a test on MinIO and on SeaweedFS.
func onEachStore(t *testing.T, test func(*testing.T, *store)) {
	for name, command := range map[string]func(t *testing.T, dir, port string) []string{"minio": minio, "seaweedfs": seaweedFS} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, port := t.TempDir(), rig.FreePort(t)
			args := command(t, dir, port)
			s := &store{peers: startPeers(t), address: "127.0.0.1:" + port}
			s.Process = rig.Start(t, name, func() *exec.Cmd {
				cmd := exec.Command(args[0], args[1:]...)
				cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOME="+dir, "MINIO_ROOT_USER=testkey", "MINIO_ROOT_PASSWORD=testsecret",
					"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off")
				return cmd
			})
			s.await()
			test(t, s)
		})
	}
}

func minio(t *testing.T, dir, port string) []string {
	return []string{filepath.Join(install.Conda(t, "minio-server"), "bin", "minio"), "server", filepath.Join(dir, "data"), "--address", "127.0.0.1:" + port}
}

func seaweedFS(t *testing.T, dir, port string) []string {
	args := []string{filepath.Join(install.Conda(t, "seaweedfs"), "bin", "weed"), "server", "-dir=" + dir, "-ip=127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=64", "-volume.max=100", "-volume.minFreeSpace=0", "-volume.preStopSeconds=0", "-s3", "-s3.port=" + port}
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc", "s3.port.iceberg"} {
		args = append(args, "-"+flag+"="+rig.FreePort(t))
	}
	return args
}

// await waits until the store takes writes.
func (s *store) await() {
	s.t.Helper()
	rig.AwaitPort(s.t, s.address)
	rig.Until(s.t, func() error {
		_, err := s.try("create_bucket", s.address, "lake")
		return err
	})
}

// copyOf returns DuckDB's table of a local copy of a folder.
func (s *store) copyOf(folder string) string {
	s.t.Helper()
	dir := s.t.TempDir()
	s.must("download", s.address, "lake/"+folder, dir)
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
