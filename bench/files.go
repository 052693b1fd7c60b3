package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

const filesYAML = `pipeline: p
sources:
  in: {file: {path: "in/*.jsonl", follow: %t}, schema: {id: int64}}
sinks:
  out: {from: in, file: out.jsonl}
`

// filesRun is `millrace run` over files of one row each, with a limit of 1024 descriptors.
type filesRun struct {
	dir   string
	files int
}

// manyFiles measures from /proc what a followed folder of finished files costs, and runs over a large one.
func manyFiles(ctx context.Context, b *fixture) error {
	if b.twin != nil || runtime.GOOS != "linux" {
		return nil
	}
	year, large := filesRun{filepath.Join(b.data, "year"), 8760}, filesRun{filepath.Join(b.data, "large"), 100_000}
	period := 30 * time.Second
	if b.quick {
		year.files, large.files = 100, 1100
		period = 100 * time.Millisecond
	}
	note := func(value float64, format string, args ...any) {
		b.report.Figures = append(b.report.Figures, figure{b.scenario, fmt.Sprintf(format, args...), value})
	}
	if err := errors.Join(year.create(true), large.create(false)); err != nil {
		return err
	}
	cores, err := year.idle(ctx, period)
	if err != nil {
		return err
	}
	note(100*cores, "%% of a core for %d finished files that are followed", year.files)
	for _, kind := range []string{"new", "finished"} {
		cpu, peakBytes, err := large.once(ctx)
		if err != nil {
			return err
		}
		note(cpu.Seconds(), "s of processor time for a run over %d %s files", large.files, kind)
		note(float64(peakBytes)/1e6, "MB at most for a run over %d %s files", large.files, kind)
	}
	return nil
}

func (r filesRun) create(follow bool) error {
	err := os.MkdirAll(filepath.Join(r.dir, "in"), 0o755)
	for i := 0; i < r.files && err == nil; i++ {
		err = os.WriteFile(filepath.Join(r.dir, "in", fmt.Sprintf("hour-%06d.jsonl", i)), fmt.Appendf(nil, "{\"id\":%d}\n", i), 0o644)
	}
	return errors.Join(err, os.WriteFile(filepath.Join(r.dir, "p.yaml"), fmt.Appendf(nil, filesYAML, follow), 0o644))
}

// start returns the running command, and a channel for its result.
func (r filesRun) start(ctx context.Context) (*exec.Cmd, <-chan error, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}
	var messages bytes.Buffer
	cmd := exec.CommandContext(ctx, "sh", "-c", `ulimit -n 1024 && exec "$0" run p.yaml --data data --listen none --admin-listen none`, exe)
	cmd.Dir, cmd.Env = r.dir, append(os.Environ(), commandEnv+"=1")
	cmd.Stderr = &messages
	if err := cmd.Start(); err != nil {
		return nil, nil, err
	}
	ended := make(chan error, 1)
	go func() {
		err := cmd.Wait()
		if err != nil || r.rows() != r.files {
			err = errors.Join(err, fmt.Errorf("%d of %d rows: %s", r.rows(), r.files, &messages))
		}
		ended <- err
	}()
	return cmd, ended, nil
}

func (r filesRun) rows() int {
	text, _ := os.ReadFile(filepath.Join(r.dir, "out.jsonl")) // the first commit creates it
	return bytes.Count(text, []byte{'\n'})
}

// idle returns the cores that the command uses once it has read all files.
func (r filesRun) idle(ctx context.Context, period time.Duration) (cores float64, err error) {
	cmd, ended, err := r.start(ctx)
	if err != nil {
		return 0, err
	}
	for len(ended) == 0 && r.rows() < r.files {
		time.Sleep(100 * time.Millisecond)
	}
	if err = wait.For(ctx, period/3); err == nil {
		cores, _, err = sampleProcess(ctx, cmd.Process.Pid, period)
	}
	_ = cmd.Process.Signal(os.Interrupt) // ended tells if it had ended
	return cores, errors.Join(err, <-ended)
}

// once returns the processor time and the largest resident set of a run to the end.
func (r filesRun) once(ctx context.Context) (cpu time.Duration, peakBytes int64, err error) {
	cmd, ended, err := r.start(ctx)
	if err != nil {
		return 0, 0, err
	}
	for len(ended) == 0 {
		time.Sleep(10 * time.Millisecond)
		kb, _ := strconv.ParseInt(strings.TrimSuffix(procField(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid), "VmHWM"), " kB"), 10, 64)
		peakBytes = max(peakBytes, kb<<10)
	}
	err = <-ended
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), peakBytes, err
}
