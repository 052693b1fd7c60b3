package cluster

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/install"
)

// Linux has no namespace for the time of day, and Go reads it without the C library. So the program is built
// with a time.Now that adds an offset, and with this file, which changes the offset on a signal.
const clockSwitch = `package main

import (
	"os"
	"os/signal"
	"syscall"
	"time"
)

func init() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR2)
	go func() {
		for range signals {
			time.OffsetSeconds.Store(365*24*60*60 - time.OffsetSeconds.Load())
			println("the clock jumps to", time.Now().String())
		}
	}()
}
`

// BuildWithClock builds a millrace program for ToggleClock. The first build compiles most of the standard
// library again.
func BuildWithClock(t testing.TB) string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(content string) string {
		path := filepath.Join(t.TempDir(), "overlay")
		must(os.WriteFile(path, []byte(content), 0o644))
		return path
	}
	root, err := output(nil, "go", "env", "GOROOT")
	must(err)
	dir := filepath.Join(strings.TrimSpace(root), "src", "time")
	source, err := os.ReadFile(filepath.Join(dir, "time.go"))
	must(err)
	const now = "func Now() Time {\n\tsec, nsec, mono := runtimeNow()\n"
	if !strings.Contains(string(source), now) {
		t.Fatal("time.Now has changed in this version of Go; adapt BuildWithClock")
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {
		filepath.Join(dir, "time.go"):   write(strings.Replace(string(source), now, now+"\tsec += OffsetSeconds.Load()\n", 1)),
		filepath.Join(dir, "offset.go"): write("package time\n\nimport \"sync/atomic\"\n\nvar OffsetSeconds atomic.Int64\n"),
		"cmd/millrace/clockswitch.go":   write(clockSwitch),
	}})
	must(err)
	program, err := install.Build(t.TempDir(), "-overlay", write(string(overlay)))
	must(err)
	return program
}

// ToggleClock sets the running node's time of day one year ahead, or right again. Its monotonic clock is
// unaffected. The node must run a program from BuildWithClock.
func (n *Node) ToggleClock() {
	n.c.t.Helper()
	jumps := func() int { return strings.Count(n.process.Output(), "the clock jumps") }
	before := jumps()
	n.process.signal(syscall.SIGUSR2)
	n.c.Await("the clock to jump", func() error {
		if jumps() == before {
			return errors.New("the program ignores the signal")
		}
		return nil
	})
}
