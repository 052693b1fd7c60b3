//go:build linux

package age

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// site is the processes under test, their files, and the test's connections to them.
type site struct {
	t   *testing.T
	dir string // in which all processes work

	server    *process
	steady    *process // a worker that never ends, and reloads its edits
	restarted *process // a worker that is stopped for its edits, and killed
	client    *kgo.Client
	admin     *kadm.Client
	topics    *topics
	hooks     *hooks
	model     *model

	day, edits, renewals int
	oldestFile           int             // its day
	compressed           map[string]bool // by topic
}

type process struct {
	*rig.Process
	name    string // also that of its data directory
	console string
}

func newSite(t *testing.T) *site {
	s := &site{t: t, dir: t.TempDir(), compressed: map[string]bool{}}
	s.hooks = newHooks(t)
	s.renewCertificates()
	plain, secure := freeAddress(t), freeAddress(t)
	s.server = s.start("server", "server --listen "+plain+" --listen ssl://"+secure+" --registry-listen none --query-timeout 3m"+
		" --tls-cert tls/server.pem --tls-key tls/server.key --tls-client-ca tls/ca.pem"+
		" -c log.retention.check.interval.ms=200 -c log.cleaner.backoff.ms=1000")
	rig.AwaitPort(t, plain)
	var err error
	s.client, err = kgo.NewClient(kgo.SeedBrokers(plain), kgo.ProducerLinger(0))
	s.must(err)
	t.Cleanup(s.client.Close)
	s.admin = kadm.NewClient(s.client)
	_, err = s.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": new("-1"), "segment.ms": new("1")}, "orders")
	s.must(err)

	s.must(os.Mkdir(s.path("logs"), 0o700))
	for _, name := range []string{"shop.yaml", "logs.yaml", "hooks.yaml"} {
		s.deploy(name, "pipelines/"+name, "$LISTEN", s.hooks.source, "$RECEIVER", s.hooks.receiver.URL)
	}
	s.write("pipelines/reloaded.yaml.allow", "--rebuild-state all\n")
	s.deployEdited()
	// The long session keeps a busy machine from starting the steady pipelines again.
	flags := " --brokers " + secure + " --tls-ca tls/ca.pem --tls-cert tls/client.pem --tls-key tls/client.key --parallelism 2 --session-timeout 1m"
	s.write("login", loginToken)
	flags += " --admin-login-file login"
	s.steady = s.start("steady", "run pipelines"+flags)
	s.restarted = s.start("restarted", "run restarted.yaml --rebuild-state all"+flags)
	s.topics = followTopics(t, plain)
	s.model = newModel(t, s.topics)
	return s
}

func (s *site) start(name, args string) *process {
	p := &process{name: name, console: freeAddress(s.t)}
	p.Process = rig.Start(s.t, name, func() *exec.Cmd {
		cmd := exec.Command(rig.Program(s.t), append(strings.Fields(args), "--data", name, "--admin-listen", p.console)...)
		cmd.Dir = s.dir
		cmd.Env = append(os.Environ(), "GOGC=100", "GOMEMLIMIT=off", "GOMAXPROCS=2") // the next collection is then at twice the live heap
		return cmd
	})
	return p
}

func (s *site) deploy(template, to string, replacements ...string) {
	s.write(to, strings.NewReplacer(replacements...).Replace(s.read(filepath.Join("testdata", template))))
}

func (s *site) deployEdited() {
	function := []string{"sum", "max"}[s.edits%2]
	s.deploy("edited.yaml", "pipelines/reloaded.yaml", "$NAME", "reloaded", "$EDIT", fmt.Sprint(s.edits), "$FUNCTION", function)
	s.deploy("edited.yaml", "restarted.yaml", "$NAME", "restarted", "$EDIT", fmt.Sprint(s.edits), "$FUNCTION", function)
}

// edit gives two pipelines a new column, when all but a week of their input is gone.
func (s *site) edit() {
	s.awaitRetention()
	s.edits++
	s.deployEdited()
	s.must(syscall.Kill(s.steady.Pid(), syscall.SIGHUP))
	s.must(s.restarted.Stop(syscall.SIGTERM))
	s.restarted.Start()
	s.model.edit(s.edits, s.day-week)
	s.awaitResults()
}

func (s *site) crashWorker(losesDisk bool) {
	s.restarted.Kill()
	if losesDisk {
		s.must(os.RemoveAll(s.path(s.restarted.name)))
	}
	s.restarted.Start()
}

func (s *site) crashServer() {
	s.server.Kill()
	s.server.Start()
	s.until(func() error {
		_, err := s.server.get("/readyz")
		return err
	})
}

// awaitResults waits until all results are those of the model, except the folder's, which come some days late.
func (s *site) awaitResults() {
	s.t.Helper()
	for topic := range resultColumns {
		if topic != "logs-days" {
			s.until(func() error { return s.topics.compare(topic) })
		}
	}
	s.until(s.hooks.compare)
}

// until is testwait.For that fails at once if a process has ended.
func (s *site) until(try func() error) {
	s.t.Helper()
	testwait.For(s.t, func() error {
		for _, p := range s.processes() {
			if p.Ended() {
				s.t.Fatalf("the process %s has ended: %v", p.name, p.Wait())
			}
		}
		return try()
	})
}

func (s *site) processes() []*process { return []*process{s.server, s.steady, s.restarted} }

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) read(path string) string {
	text, err := os.ReadFile(path)
	s.must(err)
	return string(text)
}

// write replaces a file in one step.
func (s *site) write(name, text string) {
	s.must(os.MkdirAll(filepath.Dir(s.path(name)), 0o700))
	s.must(os.WriteFile(s.path("new"), []byte(text), 0o600))
	s.must(os.Rename(s.path("new"), s.path(name)))
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func freeAddress(t *testing.T) string { return "127.0.0.1:" + rig.FreePort(t) }
