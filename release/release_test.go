package main

import (
	"archive/zip"
	"bytes"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
)

const testVersion = "v1.2.3-rc.1"

// The tests share one release for this machine's platform.
var (
	sharedDir   string
	buildShared = sync.OnceValue(func() error { return run(options{testVersion, host.String(), sharedDir}, io.Discard) })
)

func TestMain(m *testing.M) {
	var err error
	if sharedDir, err = os.MkdirTemp("", "millrace-dist-"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(sharedDir)
	os.Setenv("MILLRACE_PROFILE", "none")
	os.Unsetenv("MILLRACE_BROKERS")
	m.Run()
}

func TestArchive(t *testing.T) {
	t.Parallel()
	need(t, "tar", "sha256sum")
	dist, dir, stem := hostRelease(t), t.TempDir(), "millrace_1.2.3-rc.1_"+host.os+"_"+host.arch
	contains(t, mustRun(t, dist, nil, "sha256sum", "-c", "SHA256SUMS"), stem+".tar.gz: OK")
	mustRun(t, dir, nil, "tar", "-xf", filepath.Join(dist, stem+".tar.gz"))
	dir = filepath.Join(dir, stem)
	contains(t, mustRun(t, dir, nil, "./millrace", "version", "-o", "json"), testVersion, git("rev-parse", "HEAD"))
	contains(t, mustRun(t, dir, nil, "./millrace", "run", "pipeline.example.yaml", "--listen=none", "--admin-listen=none"), "guitars")
	mustRun(t, dir, nil, "./millrace", "test", "examples/revenue")
	contains(t, read(t, dir, "systemd/"+pipelineUnit), "ExecStart=/usr/local/bin/millrace run")
	contains(t, read(t, dir, "systemd/"+folderUnit), "ExecStart=/usr/local/bin/millrace run", "ExecReload=")
	checkManual(t, os.DirFS(dir))
	for name := range strings.FieldsSeq(git("ls-files", "deploy")) {
		if strings.Contains(read(t, dir, name), untagged[1:]) {
			t.Errorf("%s lacks the release's version", name)
		}
	}
	contains(t, read(t, dir, "deploy/helm/millrace/Chart.yaml"), "appVersion: "+testVersion[1:])
	contains(t, read(t, dir, "deploy/compose/compose.yaml"), imageName+":"+testVersion[1:])

	notices := read(t, dir, "THIRD-PARTY-LICENSES")
	contains(t, notices, "Go: LICENSE", "Apache Arrow")
	for line := range strings.Lines(mustRun(t, dir, nil, "go", "version", "-m", "millrace")) {
		if f := strings.Fields(line); len(f) > 2 && f[0] == "dep" {
			contains(t, notices, f[1]+" "+f[2])
		}
	}

	// The man pages have every command and flag of the reference.
	sections := strings.Split(read(t, repository, "docs/reference/cli.md"), "\n## millrace ")
	shared := []string{" `--output`", "\n- `--output`", " `--yes`", "\n- `--yes`"}
	for _, group := range strings.Split(sections[0], "\n## ")[1:] {
		name, flags, _ := strings.Cut(group, "\n")
		shared = append(shared, "["+name+"]", flags)
	}
	for _, section := range sections[1:] {
		section = strings.NewReplacer(shared...).Replace(section)
		command, _, _ := strings.Cut(section, "\n")
		page := read(t, dir, "man/man1/millrace-"+strings.ReplaceAll(command, " ", "-")+".1")
		for _, row := range strings.Split(section, "\n- `--")[1:] {
			flag, _, _ := strings.Cut(row, "`")
			if !strings.Contains(section, "(except `--"+flag+"`") {
				contains(t, page, roff("--"+flag)+`\fI`)
			}
		}
	}
}

// checkManual follows the links of the pages in a release. Only source code may be missing.
func checkManual(t *testing.T, release fs.FS) {
	t.Helper()
	link := regexp.MustCompile(`\]\(([^):#\s]+)[)#]`)
	for _, name := range append(documents(), "docs/grafana/millrace.json", "docs/prometheus/alerts.yml", "examples/revenue/orders.csv") {
		text, err := fs.ReadFile(release, name)
		if err != nil {
			t.Error(err)
		}
		if path.Ext(name) != ".md" {
			continue
		}
		for _, m := range link.FindAllSubmatch(text, -1) {
			to := path.Join(path.Dir(name), string(m[1]))
			top, _, _ := strings.Cut(to, "/")
			info, err := os.Stat(filepath.Join(repository, top))
			code := path.Ext(to) == ".go" || err == nil && info.IsDir() && top != "docs" && top != "examples" && top != "deploy"
			if _, err := fs.Stat(release, to); err != nil && !code {
				t.Errorf("%s links to %s, which the release lacks", name, to)
			}
		}
	}
}

func TestReproducible(t *testing.T) {
	t.Parallel()
	first, second := hostRelease(t), t.TempDir()
	mustRun(t, repository, []string{"TZ=Asia/Tokyo", "GOMAXPROCS=3"},
		"go", "run", "-C", "release", ".", "-version", testVersion, "-targets", host.String(), "-out", second)
	if a, b := read(t, first, "SHA256SUMS"), read(t, second, "SHA256SUMS"); a != b {
		t.Errorf("two builds differ:\n%s\n%s", a, b)
	}
}

func TestZip(t *testing.T) {
	b := &bundle{stamp: stamp{version: "v1.2.3"}, target: target{"windows", "arm64"}, binary: []byte("MZ")}
	data, err := b.artifacts()[0].pack(b)
	if err != nil {
		t.Fatal(err)
	}
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := fs.ReadFile(archive, "millrace_1.2.3_windows_arm64/millrace.exe"); string(got) != "MZ" {
		t.Errorf("read %q, %v", got, err)
	}
}

func TestInvalidOptions(t *testing.T) {
	for want, o := range map[string]options{
		`invalid version "1.2"`:        {"1.2", allTargets, t.TempDir()},
		`invalid version "v1.2.3+a"`:   {"v1.2.3+a", allTargets, t.TempDir()},
		`unknown platform "linux/386"`: {"v1.2.3", "linux/amd64,linux/386", t.TempDir()},
	} {
		if err := run(o, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// hostRelease returns the directory of the shared release.
func hostRelease(t *testing.T) string {
	t.Helper()
	if err := buildShared(); err != nil {
		t.Fatal(err)
	}
	return sharedDir
}

// need skips a test that lacks one of the programs. With CI=true it fails the test.
func need(t *testing.T, programs ...string) {
	t.Helper()
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			if os.Getenv("CI") == "true" {
				t.Fatalf("needs %s", name)
			}
			t.Skipf("needs %s", name)
		}
	}
}

func mustRun(t *testing.T, dir string, env []string, program string, args ...string) string {
	t.Helper()
	out, err := output(dir, env, program, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func read(t *testing.T, dir, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func contains(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from:\n%.1000s", want, text)
		}
	}
}
