package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/wait"
)

// commandEnv, if set, makes this program the millrace command.
const commandEnv = "MILLRACE_BENCH_COMMAND"

// folderYAML is one of the pipelines in the folder, by its number.
const folderYAML = `pipeline: p%[1]d
sources:
  in: {topic: in%[1]d, format: json, schema: {k: string, n: int64, at: timestamp}, event_time: {field: at, out_of_order: 1s}}
operators:
  total: {from: in, aggregate: {by: [k], window: {tumbling: 1m}, compute: {sum: sum(n)}}}
sinks:
  out: {from: total, topic: out%[1]d, format: json}
`

// folderCost is what a process takes while its pipelines have no input.
type folderCost struct {
	Pipelines  int     `json:"pipelines"`
	Partitions int32   `json:"partitions"` // of each input
	Log        string  `json:"log"`        // built-in, which is included, or brokers, which are not
	Rows       int     `json:"rows"`       // that each has processed before
	Cores      float64 `json:"cores"`
	OtherCores float64 `json:"other_cores,omitzero"` // with -against
	RSSBytes   int64   `json:"rss_bytes"`            // the most, of a sample each second
}

// The logs under a folder.
const builtInLog, brokersLog = "built-in", "brokers"

// folderRun is the size of a measurement.
type folderRun struct {
	pipelines  int
	partitions int32 // more than one needs brokersLog
	log        string
	rows       []int // for each pipeline, before each measurement
}

// idleFolder measures `millrace run FOLDER` from /proc, before and after its pipelines have had rows.
func idleFolder(ctx context.Context, b *fixture) error {
	if runtime.GOOS != "linux" {
		return nil
	}
	runs := []folderRun{{20, 1, builtInLog, []int{0, 5000}}, {20, 1, brokersLog, []int{0, 5000}}, {200, 1, builtInLog, []int{10}}, {1, 1000, brokersLog, []int{5000}}}
	if b.quick {
		runs = []folderRun{{2, 1, builtInLog, []int{0, 10}}, {2, 3, brokersLog, []int{0, 10}}}
	}
	for _, r := range runs {
		costs, err := r.measure(ctx, filepath.Join(b.data, b.unique("folder")), b.quick)
		var theirs []folderCost
		if err == nil && b.twin != nil {
			err = b.twin.swap(costs, &theirs)
		}
		if err != nil {
			return err
		}
		for i, other := range theirs {
			costs[i].OtherCores = other.Cores
		}
		b.report.Folders = append(b.report.Folders, costs...)
	}
	return nil
}

// measure runs the folder in dir.
func (r folderRun) measure(ctx context.Context, dir string, quick bool) (costs []folderCost, err error) {
	rest, period := 65*time.Second, 30*time.Second // the partitions turn idle after 30 s, and follow each other 30 s later
	if quick {
		rest, period = 100*time.Millisecond, 100*time.Millisecond
	}
	err = os.MkdirAll(filepath.Join(dir, "pipelines"), 0o755)
	for i := range r.pipelines {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, "pipelines", fmt.Sprintf("p%d.yaml", i)), fmt.Appendf(nil, folderYAML, i), 0o644))
	}
	if err != nil {
		return nil, err
	}
	flags := []string{"--listen", "127.0.0.1:0", "--registry-listen", "none"}
	if r.log == brokersLog {
		var node *process
		if node, err = startProcess(filepath.Join(dir, "node")); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, node.stop()) }()
		if err := r.createInputs(ctx, node); err != nil {
			return nil, err
		}
		flags = []string{"--brokers", node.addr}
	}
	run, err := startRun(dir, r.pipelines, append([]string{"pipelines", "--data", r.log}, flags...)...)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, run.stop()) }()
	for _, rows := range r.rows {
		if err := errors.Join(r.feed(ctx, run.brokers, rows), wait.For(ctx, rest)); err != nil {
			return nil, err
		}
		cost := folderCost{Pipelines: r.pipelines, Partitions: r.partitions, Log: r.log, Rows: rows}
		if cost.Cores, cost.RSSBytes, err = sampleProcess(ctx, run.cmd.Process.Pid, period); err != nil {
			return nil, err
		}
		costs = append(costs, cost)
	}
	return costs, nil
}

func (r folderRun) createInputs(ctx context.Context, node *process) error {
	cl, err := node.client()
	if err != nil {
		return err
	}
	defer cl.Close()
	for i := 0; i < r.pipelines && err == nil; i++ {
		_, err = kadm.NewClient(cl).CreateTopic(ctx, r.partitions, 1, nil, fmt.Sprint("in", i))
	}
	return err
}

// runCommand is a process of `millrace run`.
type runCommand struct {
	cmd      *exec.Cmd
	messages io.Reader
	brokers  string
}

// startRun starts the command in dir, and waits until that many pipelines run.
func startRun(dir string, pipelines int, args ...string) (*runCommand, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return startRunOf(exe, dir, pipelines, args...)
}

// startRunOf is like startRun for exe, which can be any build of this program or of millrace.
func startRunOf(exe, dir string, pipelines int, args ...string) (_ *runCommand, err error) {
	r := &runCommand{cmd: exec.Command(exe, append([]string{"run", "--admin-listen", "127.0.0.1:0", "--log-format", "json"}, args...)...)}
	r.cmd.Dir, r.cmd.Env = dir, append(os.Environ(), commandEnv+"=1")
	if r.messages, err = r.cmd.StderrPipe(); err != nil {
		return nil, err
	}
	if err := r.cmd.Start(); err != nil {
		return nil, err
	}
	if r.brokers, err = awaitRunning(r.messages, pipelines); err != nil {
		return nil, errors.Join(err, r.stop())
	}
	return r, nil
}

func (r *runCommand) stop() error {
	_ = r.cmd.Process.Signal(os.Interrupt) // Wait tells if it had ended
	_, _ = io.Copy(io.Discard, r.messages)
	return r.cmd.Wait()
}

// awaitRunning reads the command's messages until n pipelines run, and returns their brokers.
func awaitRunning(messages io.Reader, n int) (brokers string, err error) {
	for in := json.NewDecoder(messages); n > 0; {
		var m struct{ Event, Level, Msg, Brokers string }
		switch err := in.Decode(&m); {
		case err != nil:
			return "", fmt.Errorf("read the command's messages: %w", err)
		case m.Level == "ERROR":
			return "", errors.New(m.Msg)
		case m.Event == "running":
			n, brokers = n-1, m.Brokers
		}
	}
	return brokers, nil
}

// feed writes rows with a thousand keys to each pipeline's input, a thousand to a minute.
func (r folderRun) feed(ctx context.Context, brokers string, rows int) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers), kgo.AllowAutoTopicCreation())
	if err != nil {
		return err
	}
	defer cl.Close()
	var records []*kgo.Record
	for i := range r.pipelines * rows {
		row := i % rows
		value := fmt.Appendf(nil, `{"k":"k%d","n":1,"at":"2026-01-01T00:%02d:00Z"}`, row%1000, row/1000)
		records = append(records, &kgo.Record{Topic: fmt.Sprintf("in%d", i/rows), Value: value})
	}
	return cl.ProduceSync(ctx, records...).FirstErr()
}

// sampleProcess returns the cores that a process uses during a period, and its largest resident set.
func sampleProcess(ctx context.Context, pid int, period time.Duration) (cores float64, rssBytes int64, err error) {
	began, before := time.Now(), processorSeconds(pid)
	for err == nil && time.Since(began) < period {
		err = wait.For(ctx, min(period, time.Second))
		kb, _ := strconv.ParseInt(strings.TrimSuffix(procField(fmt.Sprintf("/proc/%d/status", pid), "VmRSS"), " kB"), 10, 64)
		rssBytes = max(rssBytes, kb<<10)
	}
	return (processorSeconds(pid) - before) / time.Since(began).Seconds(), rssBytes, err
}

// processorSeconds returns the user and system time of a process so far.
func processorSeconds(pid int) (sum float64) {
	const ticksPerSecond = 100 // USER_HZ
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	for _, field := range fields[min(11, len(fields)):min(13, len(fields))] { // utime and stime
		ticks, _ := strconv.ParseFloat(field, 64)
		sum += ticks / ticksPerSecond
	}
	return sum
}

func printFolderCosts(w io.Writer, costs []folderCost) {
	for _, c := range costs {
		fmt.Fprintf(w, "%-12s %d pipelines of %d partitions, %s, after %d rows each: %.1f %% of a core, resident %.0f MB",
			"folder_idle", c.Pipelines, c.Partitions, c.Log, c.Rows, 100*c.Cores, float64(c.RSSBytes)/1e6)
		if c.OtherCores > 0 {
			fmt.Fprintf(w, "; %.2f of the time of %s", c.Cores/c.OtherCores, otherBuild)
		}
		fmt.Fprintln(w)
	}
}
