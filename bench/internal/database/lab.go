package database

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A lab runs programs in a directory. After the first error it does nothing.
type lab struct {
	*database
	url, dir string
	program  string // millrace
	rows     int
	running  []*exec.Cmd // in the background
	err      error
}

// run calls f with an empty directory and table, and removes what it leaves.
func (l lab) run(f func(*lab)) error {
	if l.dir, l.err = os.MkdirTemp("", "millrace-bench-"); l.err != nil {
		return l.err
	}
	l.create(&l)
	f(&l)
	for _, cmd := range l.running {
		_, _ = cmd.Process.Kill(), cmd.Wait() // their data is of no more use
		if l.err != nil {
			l.err = fmt.Errorf("%w\n%s", l.err, cmd.Stderr)
		}
	}
	after := lab{url: l.url, dir: l.dir}
	l.drop(&after)
	return errors.Join(l.err, after.err, os.RemoveAll(l.dir))
}

func (l *lab) write(name, text string) {
	l.err = cmp.Or(l.err, os.WriteFile(filepath.Join(l.dir, name), []byte(text), 0o600))
}

func (l *lab) freeAddress() string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		l.err = cmp.Or(l.err, err)
		return ""
	}
	defer listener.Close()
	return listener.Addr().String()
}

func (l *lab) prepare(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir = l.dir
	cmd.Stderr = new(bytes.Buffer)
	cmd.Env = append(os.Environ(), roleEnv+"=1", "DATABASE_URL="+l.url)
	return cmd
}

// background starts millrace.
func (l *lab) background(args ...string) {
	if l.err != nil {
		return
	}
	cmd := l.prepare(l.program, args...)
	if l.err = cmd.Start(); l.err == nil {
		l.running = append(l.running, cmd)
	}
}

// stop shuts down the one program that runs in the background.
func (l *lab) stop() {
	if l.err != nil {
		return
	}
	_ = l.running[0].Process.Signal(os.Interrupt) // Wait reports how it ends
	if l.err = l.running[0].Wait(); l.err == nil {
		l.running = nil
	}
}

// await repeats a program until it succeeds and prints a text.
func (l *lab) await(text, name string, args ...string) {
	for began := time.Now(); l.err == nil; time.Sleep(200 * time.Millisecond) {
		cmd := l.prepare(name, args...)
		if out, err := cmd.Output(); err == nil && strings.Contains(string(out), text) {
			return
		} else if time.Since(began) > time.Minute {
			l.err = fmt.Errorf("%s did not print %q within a minute\n%s%s", name, text, out, cmd.Stderr)
		}
	}
}

type result struct {
	took, processor time.Duration
	peakMiB         int
}

// command returns what a program prints, and how long it takes.
func (l *lab) command(name string, args ...string) (string, result) {
	if l.err != nil {
		return "", result{}
	}
	cmd, began := l.prepare(name, args...), time.Now()
	out, err := cmd.Output()
	if err != nil {
		l.err = fmt.Errorf("%s: %w\n%s", name, err, cmd.Stderr)
		return "", result{}
	}
	return strings.TrimSpace(string(out)), result{took: time.Since(began), processor: processorTime(cmd)}
}

func processorTime(ended *exec.Cmd) time.Duration {
	return ended.ProcessState.UserTime() + ended.ProcessState.SystemTime()
}

// millrace runs a pipeline until it prints a text, or with "" until it ends.
func (l *lab) millrace(pipeline, until string) (r result) {
	if l.err != nil {
		return r
	}
	l.write("pipeline.yaml", pipeline)
	cmd := l.prepare(l.program, "run", "pipeline.yaml", "--data", "data", "--quiet", "--listen", "none", "--admin-listen", "none", "--registry-listen", "none")
	out, err := cmd.StdoutPipe()
	if l.err = cmp.Or(l.err, err); l.err != nil {
		return r
	}
	began := time.Now()
	if l.err = cmd.Start(); l.err != nil {
		return r
	}
	found := make(chan bool)
	go func() { found <- find(out, until) }()
	for waiting := true; waiting; r.peakMiB = max(r.peakMiB, peakMiB(cmd.Process.Pid)) {
		select {
		case ok := <-found:
			r.took, waiting = time.Since(began), false
			if ok {
				_ = cmd.Process.Signal(os.Interrupt) // Wait reports how it ends
			} else if until != "" {
				l.err = errors.New("millrace has ended before the last row")
			}
		case <-time.After(50 * time.Millisecond):
		}
	}
	if err := cmd.Wait(); err != nil {
		l.err = fmt.Errorf("millrace: %w\n%s", err, cmd.Stderr)
		return r
	}
	r.processor = processorTime(cmd)
	return r
}

// find reads until a line has a text, which "" never does.
func find(r io.Reader, text string) bool {
	for lines := bufio.NewScanner(r); lines.Scan(); {
		if text != "" && strings.Contains(lines.Text(), text) {
			return true
		}
	}
	return false
}

var peakResident = regexp.MustCompile(`VmHWM:\s*(\d+) kB`)

// peakMiB returns 0 if the process has ended, or the system is not Linux.
func peakMiB(pid int) (mib int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if m := peakResident.FindSubmatch(status); m != nil {
		mib, _ = strconv.Atoi(string(m[1]))
	}
	return mib >> 10
}
