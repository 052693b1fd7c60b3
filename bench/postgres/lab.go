package main

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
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
	url, dir string
	rows     int
	err      error
}

type result struct {
	took    time.Duration
	peakMiB int
}

// command returns what a program prints, and how long it takes.
func (l *lab) command(name string, args ...string) (string, time.Duration) {
	if l.err != nil {
		return "", 0
	}
	var said bytes.Buffer
	cmd, began := exec.Command(name, args...), time.Now()
	cmd.Dir, cmd.Stderr = l.dir, &said
	out, err := cmd.Output()
	if err != nil {
		l.err = fmt.Errorf("%s: %w\n%s", name, err, &said)
	}
	return strings.TrimSpace(string(out)), time.Since(began)
}

func (l *lab) psql(commands ...string) (string, time.Duration) {
	args := []string{"-XqAt", "-v", "ON_ERROR_STOP=1", "-d", l.url}
	for _, command := range commands {
		args = append(args, "-c", command)
	}
	return l.command("psql", args...)
}

// millrace runs a pipeline until it prints a text, or with "" until it ends.
func (l *lab) millrace(pipeline, until string) (r result) {
	if l.err != nil {
		return r
	}
	self, err := os.Executable()
	var said bytes.Buffer
	cmd := exec.Command(self, "run", "pipeline.yaml", "--data", "data", "--quiet", "--listen", "none", "--admin-listen", "none", "--registry-listen", "none")
	cmd.Dir, cmd.Stderr, cmd.Env = l.dir, &said, append(os.Environ(), roleEnv+"=1", "PG_URL="+l.url)
	out, piped := cmd.StdoutPipe()
	if l.err = cmp.Or(err, piped, os.WriteFile(filepath.Join(l.dir, "pipeline.yaml"), []byte(pipeline), 0o600)); l.err != nil {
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
			if r.took, waiting = time.Since(began), false; ok {
				_ = cmd.Process.Signal(os.Interrupt) // Wait reports how it ends
			} else if until != "" {
				l.err = errors.New("millrace has ended before the last row")
			}
		case <-time.After(50 * time.Millisecond):
		}
	}
	if err := cmd.Wait(); err != nil {
		l.err = fmt.Errorf("millrace: %w\n%s", err, &said)
	}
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
