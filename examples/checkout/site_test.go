package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// program is the name under which the test binary is the service.
const program = "./checkout"

func TestMain(m *testing.M) {
	if os.Args[0] == program {
		main()
	}
	m.Run()
}

// site runs the service's commands as processes, in a directory and on a port of their own.
type site struct {
	*testing.T
	address, dir string
}

// newSite copies the pipeline with another time for an order to be paid in.
func newSite(t *testing.T, within string) *site {
	s := &site{t, testseed.FreeAddress(t), t.TempDir()}
	pipeline := strings.Replace(s.read("pipeline.yaml"), "within: 30s", "within: "+within, 1)
	s.must(os.WriteFile(filepath.Join(s.dir, "pipeline.yaml"), []byte(pipeline), 0o600))
	return s
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) read(path string) string {
	text, err := os.ReadFile(path)
	s.must(err)
	return string(text)
}

func (s *site) command(line string) *exec.Cmd {
	self, err := os.Executable()
	s.must(err)
	where := "--brokers"
	if strings.HasPrefix(line, "server") {
		where = "--listen"
	}
	cmd := exec.CommandContext(s.Context(), self, append(strings.Fields(line), where, s.address)...)
	cmd.Args[0] = program
	cmd.Dir = s.dir
	cmd.Env = []string{"MILLRACE_CONFIG_DIR=" + os.DevNull} // without the developer's own cluster and profiles
	return cmd
}

// run runs a command, which can end with "< FILE".
func (s *site) run(line string) {
	s.Helper()
	line, input, redirected := strings.Cut(line, " < ")
	cmd := s.command(line)
	if redirected {
		cmd.Stdin = strings.NewReader(s.read(input))
	}
	if said, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("%s: %v\n%s", line, err, said)
	}
}

// process is a command in the background. The end of the test kills it.
type process struct {
	*exec.Cmd
	logFile string
}

func (s *site) start(line string) process {
	log, err := os.CreateTemp(s.dir, "stderr")
	s.must(err)
	defer log.Close()
	p := process{s.command(line + " --admin-listen none"), log.Name()}
	p.Stderr = log
	s.must(p.Start())
	s.Cleanup(func() {
		_ = p.Wait()
		if s.Failed() {
			s.Logf("%s:\n%s", line, s.read(p.logFile))
		}
	})
	return p
}

func (s *site) kill(p process) {
	s.must(p.Process.Kill())
	_ = p.Wait() // it reports the signal
}

// stop ends a process cleanly.
func (s *site) stop(p process) {
	s.Helper()
	s.must(p.Process.Signal(syscall.SIGTERM))
	ended := make(chan error, 1)
	go func() { ended <- p.Wait() }()
	s.must(testwait.Receive(s, "a worker to stop", ended))
}

// consume waits until a topic has at least n committed records, and returns all, sorted.
func (s *site) consume(topic string, n int) (lines []string) {
	s.Helper()
	testwait.For(s, func() error {
		printed, err := s.command("consume " + topic).Output()
		lines = slices.Sorted(strings.Lines(string(printed)))
		if err != nil || len(lines) < n {
			return fmt.Errorf("%s has %d of %d records (%v)", topic, len(lines), n, err)
		}
		return nil
	})
	return lines
}
