package pipelines

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Every example that ends gives the same rows over Apache Kafka as over Millrace's own log.
func examples(t *testing.T, k *kafka.Cluster) {
	files, err := filepath.Glob("../../examples/*/pipeline.yaml")
	if err != nil || len(files) < 2 {
		t.Fatalf("found the examples %v, %v", files, err)
	}
	endless := []string{"accounts", "checkout", "clicks-to-parquet", "database-copy", "many-workers", "postgres", "postgres-to-iceberg", "router", "webhook"} // they have tests of their own
	files = slices.DeleteFunc(files, func(file string) bool { return slices.Contains(endless, filepath.Base(filepath.Dir(file))) })
	node := startNode(t)
	own, over := newTopics(t, []string{node}), topicsOf(t, k)
	for _, file := range append(files, "../../pipeline.example.yaml") {
		t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) {
			run := programOf(t, filepath.Dir(file))
			want, got := runExample(t, run, file, node), runExample(t, run, file, k.Brokers())
			if len(want) == 0 || !slices.Equal(want, got) {
				t.Errorf("printed over Kafka\n%s\nover the own log\n%s", tail(strings.Join(got, "\n")), tail(strings.Join(want, "\n")))
			}
			for _, name := range sinkTopics(t, file) {
				over.hasRows(name, own.rows(name))
			}
		})
	}
}

// programOf is the program that runs an example: its own, if it has one.
func programOf(t *testing.T, dir string) string {
	t.Helper()
	if _, err := os.Stat(filepath.Join(dir, "main.go")); err != nil {
		return program(t)
	}
	path := filepath.Join(t.TempDir(), "program")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", path, ".")
	build.Dir = dir
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", dir, err, out)
	}
	return path
}

// runExample runs a pipeline to the end of its input and returns the lines that it printed, sorted, with
// one space between columns: how wide a table is depends on which rows came together.
func runExample(t *testing.T, program, file, brokers string) []string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, "run", filepath.Base(file), "--admin-listen", "none", "--brokers", brokers, "--data", t.TempDir())
	cmd.Dir = filepath.Dir(file)
	var said safeBuffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s over %v: %v\n%s", file, brokers, err, tail(said.String()))
	}
	var lines []string
	for line := range strings.Lines(string(out)) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	slices.Sort(lines)
	return slices.Compact(lines) // the names of the columns come with each table
}

// sinkTopics is the topics of a pipeline's sinks, from its text.
func sinkTopics(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for line := range strings.Lines(string(text)) {
		if _, rest, ok := strings.Cut(line, ", topic: "); ok {
			names = append(names, strings.FieldsFunc(rest, func(r rune) bool { return r == ',' || r == '}' })[0])
		}
	}
	return names
}

// startNode runs Millrace's own log until the test ends, and returns its address.
func startNode(t *testing.T) string {
	t.Helper()
	cmd := exec.Command(program(t), "server", "--data", t.TempDir(), "--listen", "127.0.0.1:0", "--admin-listen", "none")
	said, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	drained := make(chan struct{})
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		<-drained
		_ = cmd.Wait()
	})
	in := bufio.NewReader(said)
	var head strings.Builder
	for {
		line, err := in.ReadString('\n')
		head.WriteString(line)
		if _, rest, ok := strings.Cut(line, "listening on "); ok {
			go func() { _, _ = io.Copy(io.Discard, in); close(drained) }()
			return strings.Fields(rest)[0]
		}
		if err != nil {
			close(drained)
			t.Fatalf("the node did not start:\n%s", head.String())
		}
	}
}
