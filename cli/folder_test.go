//go:build unix

package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// supervised is a run in a process of its own, which can take signals.
type supervised struct {
	*watched
	dir     string
	process *os.Process
}

// folderOf writes pairs of a file's name and its text to a new folder.
func folderOf(t *testing.T, pairs ...string) string {
	dir := t.TempDir()
	for pair := range slices.Chunk(pairs, 2) {
		path := filepath.Join(dir, pair[0])
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(pair[1]), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// supervise runs target, in or as the folder dir. flags must give the log the address addr.
func supervise(t *testing.T, dir, target, addr string, flags ...string) *supervised {
	b := &background{done: make(chan int, 1)}
	cmd := exec.Command(program(t), withTestDefaults(append([]string{"run", filepath.Join(dir, target), "--log-format", "json", "--admin-listen", "127.0.0.1:0"}, flags...))...)
	cmd.Stdout, cmd.Stderr = &b.stdout, &b.stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	b.cancel = func() { _ = cmd.Process.Signal(syscall.SIGTERM) }
	go func() {
		_ = cmd.Wait()
		b.done <- cmd.ProcessState.ExitCode()
	}()
	t.Cleanup(func() { b.stop(t) })
	b.until(t, "console at")
	return &supervised{&watched{background: b, t: t, addr: addr}, dir, cmd.Process}
}

// reload writes pairs of a file's name and its text, or removes the file if that is "-". It then sends SIGHUP, and
// expects a summary that contains want.
func (s *supervised) reload(want string, pairs ...string) {
	s.t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		path := filepath.Join(s.dir, pair[0])
		err := os.WriteFile(path, []byte(pair[1]), 0o644)
		if pair[1] == "-" {
			err = os.Remove(path)
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
	before := len(s.events("reloaded"))
	if err := s.process.Signal(syscall.SIGHUP); err != nil {
		s.t.Fatal(err)
	}
	s.await("reload", func() bool { return len(s.events("reloaded")) > before })
	if got := s.events("reloaded")[before]["msg"].(string); !strings.Contains(got, want) {
		s.t.Fatalf("%s; want %s\n%s", got, want, s.stderr.String())
	}
}

func (s *supervised) get(path string) string {
	resp, err := http.Get(s.events("console")[0]["url"].(string) + path)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

// awaitStatus waits until the log's account of a pipeline satisfies ok.
func (s *supervised) awaitStatus(name string, ok func(engine.Overview) bool) {
	s.t.Helper()
	conn, err := client.Connect(s.t.Context(), client.ConnectOptions{Seeds: []string{s.addr}})
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	s.await("such status of "+name, func() bool {
		o, err := engine.Observe(name).Overview(s.t.Context(), conn.Cluster())
		return err == nil && ok(o)
	})
}

// adding returns a pipeline that prints an expression over the topic NAME-in, after a label.
func adding(name, label, expression string) string {
	return fmt.Sprintf(`pipeline: %[1]s
options: {state_partitions: 1}
sources: {in: {topic: %[1]s-in, format: json, schema: {k: string, n: int64}}}
operators: {total: {from: in, aggregate: {by: [k], compute: {sum: "%[3]s"}}}}
sinks: {shown: {from: total, stdout: "%[2]s ", format: csv}}`, name, label, expression)
}

// When a refused rename was undone, the refused pipeline started after all, and wrote every row again.
func TestFolderTakesARefusedRenameBack(t *testing.T) {
	t.Parallel()
	addr := ownAddress(t)
	named := func(name string) string {
		return fmt.Sprintf("pipeline: %s\nsources: {in: {topic: in, schema: {n: int64}}}\nsinks: {out: {from: in, topic: out}}", name)
	}
	s := supervise(t, folderOf(t, "a.yaml", named("a"), "other.yaml", adding("other", "o", "sum(n)")), "", addr, "--listen", addr, "--data", t.TempDir())
	s.produce("in", `{"n":1}`)
	s.awaitStatus("a", func(o engine.Overview) bool { return o.Epoch > 0 })
	millrace(t, "", "consume", "out", "-b", addr, "--follow", "-n", "1").want(t, 0)

	s.reload("1 started, 0 replaced, 1 removed", "a.yaml", "-", "b.yaml", named("b"))
	s.await("the refusal", func() bool { return strings.Contains(s.stderr.String(), "stays stopped until SIGHUP") })
	s.reload("1 replaced", "b.yaml", named("a"))
	s.produce("in", `{"n":2}`)
	millrace(t, "", "consume", "out", "-b", addr, "--follow", "-n", "2").want(t, 0, `{"n":1}`+"\n"+`{"n":2}`)
}

func TestFolderReloads(t *testing.T) {
	t.Parallel()
	addr, data := ownAddress(t), t.TempDir()
	a, b := adding("a", "a1", "sum(n)"), adding("b", "b1", "sum(n)")
	dir := folderOf(t, "a.yaml", a, "broken.yaml", "pipeline: broken\nsources: [", "other.yaml", "services: {}")
	s := supervise(t, dir, "", addr, "--listen", addr, "--data", data)
	s.produce("a-in", addOne)
	s.printed("a1 set,a,1")
	var since time.Time
	s.awaitStatus("broken", func(o engine.Overview) bool {
		since = o.Since
		return o.Status == engine.StatusFailed && strings.Contains(o.LastError.Text, "broken.yaml")
	})
	s.reload("1 refused, 1 unchanged")
	s.awaitStatus("broken", func(o engine.Overview) bool { return o.Since.Equal(since) })

	s.reload("1 started, 0 replaced, 0 removed, 0 refused, 1 unchanged", "b.yaml", b, "broken.yaml", "-")
	s.awaitStatus("broken", func(o engine.Overview) bool { return o.Status == engine.StatusStopped })
	s.produce("b-in", addOne)
	s.printed("b1 set,a,1")

	for text, why := range map[string]string{
		"": "a.yaml was not applied", a[:len(a)-9]: "a.yaml:", adding("a", "a2", "sum(n * 10)"): "would lose state", adding("c", "a2", "sum(n)"): "rename the file too",
	} {
		s.reload("1 refused, 1 unchanged", "a.yaml", text)
		s.awaitStatus("a", func(o engine.Overview) bool {
			return o.LastError.Refused && strings.Contains(o.LastError.Text, why) && strings.Contains(o.LastError.Text, "before the process restarts")
		})
	}
	s.reload("1 refused, 2 unchanged", "a.yaml", a, "a-copy.yaml", a)
	s.until(t, "also defines the pipeline a")
	s.reload("0 refused, 2 unchanged", "a-copy.yaml", "-")
	s.awaitStatus("a", func(o engine.Overview) bool {
		return !o.LastError.Refused && o.LastError.Text != "" && !strings.Contains(o.LastError.Text, "fix or restore")
	})
	if n := len(s.events("running")); n != 2 {
		t.Errorf("%d starts, want one of each pipeline", n)
	}

	const allow = "--rebuild-state total # tenfold\n--drop-state shown\n"
	s.reload("1 refused", "a.yaml", adding("a", "a3", "sum(n * 10)"))
	s.reload("1 replaced", "a.yaml.allow", allow+s.askedVersion())
	s.produce("a-in", addOne)
	s.printed("a3 set,a,20")

	s.reload("0 started, 1 replaced, 0 removed", "b.yaml", "-", "renamed.yaml", b)
	s.awaitStatus("b", func(o engine.Overview) bool { return o.File == filepath.Join(dir, "renamed.yaml") })
	s.reload("1 removed", "a.yaml", "-")
	if metrics := s.get("/metrics"); strings.Contains(metrics, `pipeline="a"`) || !strings.Contains(metrics, `pipeline="b"`) {
		t.Errorf("the metrics must have only b:\n%s", metrics)
	}
	for range 5 { // SIGTERM meets a reload
		_ = s.process.Signal(syscall.SIGHUP)
	}
	if status := s.stop(t); status != 0 {
		t.Fatalf("status %d\n%s", status, s.stderr.String())
	}

	s = supervise(t, dir, "renamed.yaml", addr, "--listen", addr, "--data", data)
	s.reload("1 replaced", "renamed.yaml", adding("b", "b2", "sum(n)"))
	s.produce("b-in", addOne)
	s.printed("b2 set,a,2")
}

// askedVersion returns the flag --for-version of the last refusal.
func (s *supervised) askedVersion() string {
	s.t.Helper()
	all := regexp.MustCompile(`--for-version \w+`).FindAllString(s.stderr.String(), -1)
	if len(all) == 0 {
		s.t.Fatalf("no refusal names a version:\n%s", s.stderr.String())
	}
	return all[len(all)-1]
}

// A forgotten --drop-state in the file beside a pipeline dropped the state again at a later edit.
func TestFolderDropsStateForOneVersion(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	addr, data := ownAddress(t), t.TempDir()
	dir := folderOf(t, "a.yaml", adding("a", "v1", "sum(n)"), "a.yaml.allow", "--drop-state all")
	s := supervise(t, dir, "", addr, "--listen", addr, "--data", data)
	s.produce("a-in", addOne)
	s.printed("v1 set,a,1")
	s.reload("1 refused", "a.yaml", adding("a", "v2", "sum(n * 10)"))
	s.reload("1 replaced", "a.yaml.allow", "--drop-state all "+s.askedVersion())
	s.produce("a-in", addOne)
	s.printed("v2 set,a,10")

	s.reload("1 refused", "a.yaml", adding("a", "v3", "sum(n * 100)"))
	asked := s.askedVersion()
	s.stop(t)
	millrace(t, "", "run", dir, "--listen", "none", "--data", data).want(t, exitFailed, "would lose state", asked)
	millrace(t, "", "plan", filepath.Join(dir, "a.yaml"), "--data", data).want(t, exitFailed, "a.yaml.allow", asked)
}

func TestFolderStartsFinishedPipelinesAgain(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	addr, input, output := ownAddress(t), file(t, "in.csv", "n\n1\n"), filepath.Join(t.TempDir(), "out.json")
	once := fmt.Sprintf("pipeline: once\nsources: {in: {file: %q, format: csv, schema: {n: int64}}}\nsinks: {out: {from: in, file: %q, format: json}}", input, output)
	s := supervise(t, folderOf(t, "once.yaml", once), "", addr, "--listen", addr, "--keep-open")
	finished := func(times int) {
		s.await("its end", func() bool { return len(s.events("waiting")) == times })
	}
	finished(1)
	if err := os.WriteFile(input, []byte("n\n1\n2\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	s.reload("1 started")
	finished(2)
	if got, err := os.ReadFile(output); string(got) != "{\"n\":1}\n{\"n\":2}\n" {
		t.Errorf("the output is %q, %v", got, err)
	}

	millrace(t, "", "pipeline", "delete", "once", "--yes", "-b", addr).want(t, exitOK)
	s.await("a console without it", func() bool { return !strings.Contains(s.get("/v1/pipelines"), `"once"`) })
}

func TestFolderSurvivesFailures(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	hook := func(name, listen string) string {
		return fmt.Sprintf("pipeline: %s\nsources: {in: {http_server: %q, schema: {n: int64}}}\nsinks: {out: {from: in, topic: hooks}}", name, listen)
	}
	input, port := filepath.Join(t.TempDir(), "late.json"), ownAddress(t)
	late := fmt.Sprintf("pipeline: late\nsources: {in: {file: %q, format: json, schema: {n: int64}}}\nsinks: {out: {from: in, stdout: \"late \", format: csv}}", input)
	good := adding("good", "good", "sum(n)")
	dir := folderOf(t, "good.yaml", good, "bad.yaml", adding("bad", "bad", "sum(n)")+"\non_error: fail", "late.yaml", late, "h1.yaml", hook("h1", port), "h2.yaml", hook("h2", port))
	s := supervise(t, dir, "", addr, "--brokers", addr, "--data", t.TempDir())
	s.until(t, "pipeline h1 in "+filepath.Join(dir, "h1.yaml")+" already takes requests")
	s.until(t, "late has failed (starting again in 1s)")
	if err := os.Rename(file(t, "late.json", `{"n": 7}`), input); err != nil {
		t.Fatal(err)
	}
	s.produce("bad-in", "not JSON\n")
	s.until(t, "bad has failed (it stays stopped until SIGHUP)")
	s.awaitStatus("bad", func(o engine.Overview) bool { return o.Status == engine.StatusFailed })
	s.produce("good-in", addOne)
	s.printed("good set,a,1")
	s.printed("late 7")

	// No check sees that this sink's folder is a file, so the version before it starts again.
	unwritable := strings.Replace(good, "sinks: {", fmt.Sprintf("sinks: {copy: {from: in, file: %q}, ", filepath.Join(input, "out.json")), 1)
	s.reload("0 removed", "good.yaml", unwritable)
	s.until(t, "keeping the previous version of good")
	s.produce("good-in", addOne)
	s.printed("good set,a,2")
}

// counting returns a bounded pipeline that counts the rows of that many keys.
func counting(name string, keys int) string {
	return fmt.Sprintf(`pipeline: %s
options: {state_partitions: 1}
sources: {in: {generate: {rows: %d, fields: [{name: n, kind: sequence}]}}}
operators:
  total: {from: in, aggregate: {by: [n], compute: {rows: count()}}}
  wrong: {from: total, filter: rows != 1}
sinks: {shown: {from: wrong, stdout: "wrong ", format: csv}}`, name, keys)
}

func TestFolderExitStatus(t *testing.T) {
	t.Parallel()
	const invalid, missing = "pipeline: x\nsinks: 1", "pipeline: m\nsources: {in: {file: missing.json, format: json, schema: {n: int64}}}\nsinks: {out: {from: in, stdout: {}}}"
	run := func(dir string, flags ...string) outcome {
		return millrace(t, "", append([]string{"run", dir, "--listen", "none"}, flags...)...)
	}
	finishing := folderOf(t, "a.yaml", counting("a", 1), "below/b.yml", counting("b", 2), ".#a.yaml", counting("a", 1), "a.yaml~", invalid)
	run(finishing).want(t, 0, "a | a: 1 row in", "b | b: 2 rows in")
	run(finishing, "--drop-state", "total").want(t, 2, "PIPELINE/total")
	run(finishing, "--rebuild-state", "c/total").want(t, 2, "no file defines the pipeline c")
	run(folderOf(t, "a.yaml", counting("a", 1), "m.yaml", missing, "x.yaml", invalid)).want(t, 1, "a: 1 row in", "1 pipeline has failed: m", "1 file was refused")
	run(folderOf(t, "x.yaml", invalid)).want(t, 2, "x.yaml:2:", "nothing runs")
	run(folderOf(t, "a.yaml", counting("a", 1), "a.yaml.allow", "--force")).want(t, 2, "a.yaml.allow: unknown flag")
	run(t.TempDir()).want(t, 2, "no pipeline file")
}

// TestFolderWatchesConfigMap swaps the files as the kubelet does.
func TestFolderWatchesConfigMap(t *testing.T) {
	t.Parallel()
	addr := ownAddress(t)
	flow, _ := json.Marshal(map[string]any{"pipeline": "b", "sources": map[string]any{"in": map[string]any{"topic": "a-in", "schema": map[string]string{"n": "int64"}}},
		"sinks": map[string]any{"out": map[string]string{"from": "in", "stdout": "b ", "format": "csv"}}})
	dir := folderOf(t, "..1/a.yaml", adding("a", "v1", "sum(n)"), "..1/below/b.yaml", string(flow), "..2/a.yaml", adding("a", "v2", "sum(n)"), "..2/below/b.yaml", string(flow))
	link := func(target, name string) {
		if err := errors.Join(os.Symlink(target, filepath.Join(dir, "..new")), os.Rename(filepath.Join(dir, "..new"), filepath.Join(dir, name))); err != nil {
			t.Fatal(err)
		}
	}
	link("..1", "..data")
	link("..data/a.yaml", "a.yaml")
	link("..data/below", "below")
	s := supervise(t, dir, "", addr, "--listen", addr, "--watch", "--data", filepath.Join(dir, "data"))
	s.produce("a-in", addOne)
	s.printed("v1 set,a,1")
	s.printed("b 1")
	link("..2", "..data")
	s.until(t, "1 replaced, 0 removed, 0 refused, 1 unchanged")
	s.produce("a-in", addOne)
	s.printed("v2 set,a,2")
}

func TestFolderSharesMemory(t *testing.T) {
	t.Parallel()
	const keys, budget = 60_000, 6 << 20 // each pipeline alone would take more than the budget
	var files []string
	for _, name := range []string{"a", "b", "c"} {
		endless := strings.Replace(counting(name, keys), "sinks: {", "sinks: {never: {from: more, stdout: {}}, ", 1)
		files = append(files, name+".yaml", strings.Replace(endless, "sources: {", "sources: {more: {topic: more, schema: {n: int64}}, ", 1))
	}
	s := supervise(t, folderOf(t, files...), "", "", "--listen", "none", "--data", t.TempDir(), "--state-memory", "6MiB")
	s.await("state within the budget", func() bool {
		metrics := s.get("/metrics")
		sum := func(name string) (total float64) {
			for _, m := range regexp.MustCompile(`(?m)^millrace_pipeline_`+name+`\{.*\} (.*)$`).FindAllStringSubmatch(metrics, -1) {
				v, _ := strconv.ParseFloat(m[1], 64)
				total += v
			}
			return total
		}
		return sum("committed_rows_total") == 3*keys && sum("state_evictions_total") > keys && sum("state_bytes") <= budget
	})
	if out := s.stdout.String(); strings.Contains(out, "wrong set") {
		t.Errorf("some keys were not counted once:\n%s", out)
	}
}

func TestReloadOfARunThatSavesNoState(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	in, addr := file(t, "in.json", addOne+addOne), ownAddress(t)
	version := func(label string) string { return strings.Replace(summing(label, "out"), "topic: in", "file: "+in, 1) }
	s := supervise(t, folderOf(t, "p.yaml", version("v1")), "", addr, "--listen", addr, "--keep-open")
	s.until(t, "waiting for SIGHUP")
	data := s.events("running")[0]["data"].(string)
	defer os.RemoveAll(data)
	s.reload("1 unchanged")
	s.reload("1 replaced", "p.yaml", version("v2"))
	s.printed("v2 set,a,2")
	if got := s.consume("sums"); got != `{"k":"a","sum":2}`+"\n" {
		t.Errorf("the table's topic holds %q", got)
	}
	s.stop(t)
	if got := millrace(t, "", "run", filepath.Join(s.dir, "p.yaml"), "--data", data, "--listen", "none", "--admin-listen", "none"); !strings.Contains(got.stderr, "cannot be resumed") {
		t.Errorf("a run in its directory: %s", got.stderr)
	}
}
