package pgclients

import (
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// goScripts has the scripts that are functions, by CLIENT_NAME. Each file adds its own.
var goScripts = map[string]func(t *testing.T, at server, out io.Writer){}

// runners has the command line of a script, by its extension. It installs the client, or skips the test.
var runners = map[string]func(t *testing.T, path string) []string{".sql": psql, ".py": python, ".java": java, ".js": node}

// server is the address of PostgreSQL or of --sql-listen.
type server string

// url returns the address of a database, for the user that the scripts have.
func (s server) url(database string) string {
	return "postgres://reader@" + string(s) + "/" + database + "?sslmode=disable"
}

// command returns a client's command, which no setting of the developer's leads elsewhere.
func (s server) command(t *testing.T, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	t.Cleanup(cancel)
	host, port, _ := net.SplitHostPort(string(s))
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "PG") })
	cmd.Env = append(cmd.Env, "PGHOST="+host, "PGPORT="+port, "PGUSER=reader", "PGDATABASE=shop", "PGCLIENTENCODING=UTF8", "LC_ALL=C.UTF-8", "TZ=UTC")
	return cmd
}

// script is a client's program.
type script struct {
	client, name string
	path         string // "" for one of goScripts
}

func (s script) String() string { return s.client + "_" + s.name }

// scriptsByClient returns all scripts.
func scriptsByClient(t *testing.T) map[string][]script {
	all := map[string][]script{}
	add := func(stem, path string) {
		client, name, _ := strings.Cut(stem, "_")
		all[client] = append(all[client], script{client, name, path})
	}
	for _, path := range glob(t, "scripts/*_*.*") {
		if ext := filepath.Ext(path); runners[ext] != nil {
			add(strings.TrimSuffix(filepath.Base(path), ext), path)
		}
	}
	for stem := range goScripts {
		add(stem, "")
	}
	return all
}

// run returns what the script prints. It must succeed.
func (s script) run(t *testing.T, at server) string {
	t.Helper()
	var out strings.Builder
	if s.path == "" {
		goScripts[s.String()](t, at, &out)
		return out.String()
	}
	cmd := at.command(t, runners[filepath.Ext(s.path)](t, s.path)...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s on %s: %v\n%s", s.path, at, err, &out)
	}
	return out.String()
}

// psql prints only the SQLSTATE of an error, and continues after it.
func psql(t *testing.T, path string) []string {
	return []string{install.Need(t, "psql"), "--no-psqlrc", "--set=VERBOSITY=sqlstate", "--file", path}
}

func python(t *testing.T, path string) []string {
	dir := install.Venv(t, "pgclients-python", "scripts/requirements.txt")
	return []string{filepath.Join(dir, "venv", "bin", "python"), "-u", path}
}

// java runs the class that has the file's name. All files are compiled together.
func java(t *testing.T, path string) []string {
	for _, program := range []string{"java", "javac", "mvn"} {
		install.Need(t, program)
	}
	driver := install.Once(t, "pgclients-jdbc", []string{"scripts/pom.xml"},
		[]string{"mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "-DoutputDirectory=jars"})
	jars, sources := filepath.Join(driver, "jars", "*"), glob(t, "scripts/*.java")
	compile := []string{"javac", "-encoding", "UTF-8", "-cp", jars, "-d", "classes"}
	for _, source := range sources {
		compile = append(compile, filepath.Base(source))
	}
	classes := filepath.Join(install.Once(t, "pgclients-java", sources, compile), "classes")
	class := strings.TrimSuffix(filepath.Base(path), ".java")
	return []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes + string(filepath.ListSeparator) + jars, class}
}

func node(t *testing.T, path string) []string {
	dir := install.Once(t, "pgclients-node", []string{"scripts/package.json"},
		[]string{install.Need(t, "npm"), "install", "--no-audit", "--no-fund", "--no-package-lock", "--ignore-scripts"})
	return []string{"env", "NODE_PATH=" + filepath.Join(dir, "node_modules"), install.Need(t, "node"), path}
}

func glob(t *testing.T, pattern string) []string {
	paths, err := filepath.Glob(pattern)
	must(t, err)
	return paths
}
