//go:build unix

package compat

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// onlyTested has the examples that never end, or need what such a one writes.
var onlyTested = []string{
	"checkout/pipeline.yaml", "clicks-to-parquet/pipeline.yaml", "clicks-to-parquet/per-day.yaml", "database-copy/pipeline.yaml", "many-workers/pipeline.yaml",
	"postgres/pipeline.yaml", "postgres-to-iceberg/pipeline.yaml", "router/pipeline.yaml", "webhook/pipeline.yaml",
}

var (
	sinkTopic    = regexp.MustCompile(`from: [^,]+, +topic: ([\w-]+)`)
	queryCommand = regexp.MustCompile(`(?m)^(?:\$ | *)(millrace query .*?)(?: +#.*| > \S+)?$`)
	queryInTable = regexp.MustCompile("(?m)\\| `(SELECT .*)` \\|$")
	outFile      = regexp.MustCompile(`--out (\S+)`)
	yamlComment  = regexp.MustCompile(`(?m)^ *#.*\n| +#.*`)
	tableHeader  = regexp.MustCompile(`^([a-z]\w*\s)+$`)
	testDuration = regexp.MustCompile(` *\([\d.]+[µm]?s\)`)
)

// A session runs the examples and queries of a release on one program.
type session struct {
	t         *testing.T
	tree      string // a copy of the release
	program   string
	goProgram func(dir string) string // builds the program of an example in Go
	goExample string                  // the last result of goProgram
	brokers   string
	outputs   map[string]string // by command
}

func newSession(t *testing.T, commit string) *session {
	return &session{t: t, tree: extract(t, commit), outputs: map[string]string{}}
}

func (s *session) runAll() {
	for _, path := range s.find("pipeline.example.yaml", "examples/*/*.yaml") {
		s.runExample(path)
	}
	if _, err := os.Stat(filepath.Join(s.tree, "docs/guide/queries.md")); err == nil {
		s.runQueries()
	}
}

func (s *session) runExample(path string) {
	dir, file := filepath.Split(path)
	program := "millrace"
	if _, err := os.Stat(filepath.Join(s.tree, dir, "main.go")); err == nil {
		s.goExample = s.goProgram(filepath.Clean(dir))
		program = `"$GO_EXAMPLE"`
	}
	if dir == "examples/accounts/" { // a service with a command line of its own, which only has to build
		return
	}
	text := s.read(path)
	if strings.Contains(text, "\ntests:") {
		s.outputs["test "+path] = testDuration.ReplaceAllString(s.shell(dir, program+" test "+file), "")
	} else {
		s.shell(dir, program+" lint "+file)
	}
	if slices.Contains(onlyTested, strings.TrimPrefix(path, "examples/")) {
		return
	}
	data := filepath.Join(dir, file+".data")
	s.outputs["run "+path] = unordered(s.shell(dir, program+" run "+file+" --listen none --admin-listen none --data "+file+".data"))
	defer s.serve(data).Kill()
	for _, m := range sinkTopic.FindAllStringSubmatch(text, -1) {
		s.outputs["consume "+m[1]] = unordered(s.shell(dir, "millrace consume --keys "+m[1]))
	}
}

func (s *session) runQueries() {
	const dir = "input"
	check(s.t, os.CopyFS(filepath.Join(s.tree, dir), os.DirFS("testdata")))
	defer s.serve("data").Kill()
	s.shell(dir, `mkdir trips; cp trips.csv trips; cp ../examples/revenue/orders.csv .
		for topic in clicks orders zones; do millrace topic create $topic; millrace produce $topic < $topic.jsonl; done
		millrace topic create usage-a; millrace produce usage-a < zones.jsonl
		millrace run shop.yaml --brokers $MILLRACE_BROKERS --admin-listen none --data state`)
	for _, command := range s.documentedQueries() {
		if strings.Contains(command, "'ad_metrics:") { // README's pipeline, for which the example stands in
			s.shell(dir, "millrace run ../pipeline.example.yaml --brokers $MILLRACE_BROKERS --admin-listen none --data ads")
		}
		out := s.shell(dir, strings.Replace(command, " --follow", "", 1))
		if m := outFile.FindStringSubmatch(command); m != nil {
			out = s.shell(dir, "millrace query "+m[1])
		}
		if strings.Contains(command, "--as-pipeline") {
			out = yamlComment.ReplaceAllString(out, "")
		}
		s.outputs[command] = out
	}
	for _, path := range s.find("examples/*/*.csv", "examples/*/*.jsonl", "examples/*/*.log", dir+"/sales.csv") {
		for _, output := range []string{"-o json", "-o csv", "-o text", "--out a.parquet; millrace query a.parquet"} {
			command := "millrace query " + path + " " + output
			s.outputs[command] = s.shell("", command)
		}
	}
}

func (s *session) documentedQueries() (commands []string) {
	for _, page := range s.find("README.md", "docs/*/*.md", "examples/*/README.md") {
		for _, m := range queryCommand.FindAllStringSubmatch(s.read(page), -1) {
			commands = append(commands, m[1])
		}
	}
	if commands == nil {
		s.t.Error("the manual shows no query")
	}
	for _, m := range queryInTable.FindAllStringSubmatch(s.read("docs/guide/queries.md"), -1) {
		commands = append(commands, `millrace query "`+m[1]+`"`)
	}
	return commands
}

// serve starts the server that later commands reach.
func (s *session) serve(data string) *rig.Process {
	s.brokers = "127.0.0.1:" + rig.FreePort(s.t)
	server := rig.Start(s.t, "the server", func() *exec.Cmd {
		return exec.Command(s.program, "server", "--data", filepath.Join(s.tree, data), "--listen", s.brokers, "--admin-listen", "none")
	})
	rig.AwaitPort(s.t, s.brokers)
	return server
}

// shell returns what a command prints in a folder of the tree. It must succeed, or two failures would count as equal.
func (s *session) shell(dir, command string) string {
	ctx, cancel := context.WithTimeout(s.t.Context(), testwait.Limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", `millrace() { "$PROGRAM" "$@"; }; `+command)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.Dir = filepath.Join(s.tree, dir)
	cmd.Env = append(cmd.Environ(), "PROGRAM="+s.program, "GO_EXAMPLE="+s.goExample, "MILLRACE_BROKERS="+s.brokers)
	var said strings.Builder
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		s.t.Errorf("%s, in %q with %s: %v\n%s%s", command, dir, s.program, err, out, &said)
	}
	return string(out)
}

// find returns the files of the tree that match the patterns. Each must match some.
func (s *session) find(patterns ...string) (paths []string) {
	for _, pattern := range patterns {
		matches, err := fs.Glob(os.DirFS(s.tree), pattern)
		if err != nil || matches == nil {
			s.t.Fatalf("the release has no %s (%v)", pattern, err)
		}
		paths = append(paths, matches...)
	}
	return paths
}

func (s *session) read(path string) string {
	text, err := os.ReadFile(filepath.Join(s.tree, path))
	check(s.t, err)
	return string(text)
}

// unordered sorts lines, and removes their padding and the header that a table repeats when it widens.
// All three depend on how a run's rows fall into epochs and tasks.
func unordered(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		lines = append(lines, strings.Join(strings.Fields(line), " ")+"\n")
	}
	slices.Sort(lines)
	lines = slices.CompactFunc(lines, func(a, b string) bool { return a == b && tableHeader.MatchString(a) })
	return strings.Join(lines, "")
}
