// Package testprogram runs the commands of an example's own program as processes. The test binary is that program: its
// TestMain must call main if os.Args[0] is the program's name.
package testprogram

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Site runs a program's commands in a directory and on a port of their own.
type Site struct {
	*testing.T
	Address, Dir string
	Env          []string // the whole environment of the commands
	program      string
}

// New returns a site with an empty directory.
func New(t *testing.T, program string) *Site {
	env := []string{"MILLRACE_CONFIG_DIR=" + os.DevNull} // without the developer's own cluster and profiles
	return &Site{T: t, Address: testseed.FreeAddress(t), Dir: t.TempDir(), Env: env, program: program}
}

// Must fails the test if err is not nil.
func (s *Site) Must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// Read returns a file's text. A relative path starts at the test's package.
func (s *Site) Read(path string) string {
	text, err := os.ReadFile(path)
	s.Must(err)
	return string(text)
}

func (s *Site) command(args []string) *exec.Cmd {
	self, err := os.Executable()
	s.Must(err)
	where := "--brokers"
	if args[0] == "server" {
		where = "--listen"
	}
	cmd := exec.CommandContext(s.Context(), self, append(args, where, s.Address)...)
	cmd.Args[0] = s.program
	cmd.Dir = s.Dir
	cmd.Env = s.Env
	return cmd
}

// Run runs a command, which can end with "< FILE".
func (s *Site) Run(line string) {
	s.Helper()
	line, input, redirected := strings.Cut(line, " < ")
	cmd := s.command(strings.Fields(line))
	if redirected {
		cmd.Stdin = strings.NewReader(s.Read(input))
	}
	if said, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("%s: %v\n%s", line, err, said)
	}
}

// Printed runs a command, and returns what it prints. The error has its messages.
func (s *Site) Printed(args ...string) (string, error) {
	printed, err := s.command(args).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, exit.Stderr)
	}
	return string(printed), err
}

// Follow runs the program's commands in a block of a README, on the site's address. They can end with " &".
func (s *Site) Follow(block string) {
	s.Helper()
	for _, line := range strings.Split(block, "\n"+s.program+" ")[1:] {
		line = strings.Replace(strings.TrimSpace(line), " --brokers 127.0.0.1:9092", "", 1)
		if line, background := strings.CutSuffix(line, " &"); background {
			s.Start(line)
		} else {
			s.Run(line)
		}
	}
}

// Process is a command in the background. The end of the test kills it.
type Process struct {
	*exec.Cmd
	LogFile string
}

// Start runs a command in the background, and logs its messages if the test fails.
func (s *Site) Start(line string) Process {
	log, err := os.CreateTemp(s.Dir, "stderr")
	s.Must(err)
	defer log.Close()
	p := Process{s.command(strings.Fields(line + " --admin-listen none")), log.Name()}
	p.Stderr = log
	s.Must(p.Start())
	s.Cleanup(func() {
		_ = p.Wait()
		if s.Failed() {
			s.Logf("%s:\n%s", line, s.Read(p.LogFile))
		}
	})
	return p
}

// Kill ends a process as a crash does.
func (s *Site) Kill(p Process) {
	s.Must(p.Process.Kill())
	_ = p.Wait() // it reports the signal
}

// Stop ends a process cleanly.
func (s *Site) Stop(p Process) {
	s.Helper()
	s.Must(p.Process.Signal(syscall.SIGTERM))
	ended := make(chan error, 1)
	go func() { ended <- p.Wait() }()
	s.Must(testwait.Receive(s, "a worker to stop", ended))
}

// Consume waits until a topic has at least n committed records, and returns all, sorted.
func (s *Site) Consume(topic string, n int) (lines []string) {
	s.Helper()
	testwait.For(s, func() error {
		printed, err := s.Printed("consume", topic)
		lines = slices.Sorted(strings.Lines(printed))
		if err != nil || len(lines) < n {
			return fmt.Errorf("%s has %d of %d records (%v)", topic, len(lines), n, err)
		}
		return nil
	})
	return lines
}
