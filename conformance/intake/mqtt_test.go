//go:build unix

package intake

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// mosquitto is a broker with the default limits, unless a test sets others.
type mosquitto struct {
	*rig.Process
	t            *testing.T
	prefix, port string
	flags        []string // of its clients
}

func startMosquitto(t *testing.T, settings ...string) *mosquitto {
	m := &mosquitto{t: t, prefix: install.Conda(t, "mosquitto=2"), port: rig.FreePort(t)}
	// As root it would become a user that cannot read the test's directories.
	settings = append([]string{"listener " + m.port + " 127.0.0.1", "allow_anonymous true", "user root", "log_type subscribe", "log_type unsubscribe", "log_type error"}, settings...)
	config := rig.WriteFile(t, "mosquitto.conf", strings.Join(settings, "\n")+"\n")
	m.Process = rig.Start(t, "mosquitto", func() *exec.Cmd { return exec.Command(filepath.Join(m.prefix, "sbin", "mosquitto"), "-c", config) })
	rig.AwaitPort(t, "127.0.0.1:"+m.port)
	return m
}

func (m *mosquitto) restart() {
	_ = m.Stop(syscall.SIGTERM)
	m.Start()
	rig.AwaitPort(m.t, "127.0.0.1:"+m.port)
}

func (m *mosquitto) pipeline(topics string) string {
	return copying(`mqtt: {url: "mqtt://127.0.0.1:%s", topics: [%s]}`, m.port, topics)
}

// tryPublish publishes the numbers from first to last at QoS 1.
func (m *mosquitto) tryPublish(timeout time.Duration, topic string, first, last int, flags ...string) error {
	ctx, cancel := context.WithTimeout(m.t.Context(), timeout)
	defer cancel()
	var lines strings.Builder
	for n := first; n <= last; n++ {
		fmt.Fprintf(&lines, "{\"n\":%d}\n", n)
	}
	args := slices.Concat([]string{"-h", "127.0.0.1", "-p", m.port, "-q", "1", "-t", topic, "-l"}, m.flags, flags)
	cmd := exec.CommandContext(ctx, filepath.Join(m.prefix, "bin", "mosquitto_pub"), args...)
	cmd.Stdin = strings.NewReader(lines.String())
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		return fmt.Errorf("mosquitto_pub: %v: %s", err, out)
	}
	return nil
}

func (m *mosquitto) publish(topic string, first, last int, flags ...string) {
	m.t.Helper()
	if err := m.tryPublish(testwait.Limit, topic, first, last, flags...); err != nil {
		m.t.Fatal(err)
	}
}

// subscribed starts a worker, and waits until its session has subscribed. The check at its start subscribes first.
func (s *site) subscribed(m *mosquitto, pipeline, filter string) *rig.Process {
	s.t.Helper()
	subscriptions := func() int { return strings.Count(m.Output(), " 1 "+filter+"\n") }
	before, w := subscriptions(), s.run(pipeline)
	rig.Until(s.t, func() error {
		if w.Ended() {
			s.t.Fatal("the worker has ended")
		}
		if subscriptions() < before+2 {
			return fmt.Errorf("the worker has not subscribed to %s", filter)
		}
		return nil
	})
	return w
}

func (s *site) stop(w *rig.Process) {
	s.t.Helper()
	if err := w.Stop(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
}

// With Mosquitto's default of 20 messages in flight, a reader that stalls loses all but 1,020.
func TestStalledReaderLosesNothing(t *testing.T) {
	s := newSite(t)
	m := startMosquitto(t)
	w := s.subscribed(m, m.pipeline("a/+"), "a/+")
	s.node.Freeze()
	m.publish("a/1", 1, 3000)
	s.node.Wake()
	s.expectAtLeastOnce(3000)
	s.stop(w)
}

func TestAbsentClient(t *testing.T) {
	s := newSite(t)
	m := startMosquitto(t)
	s.stop(s.subscribed(m, m.pipeline("a"), "a"))
	m.publish("a", 1, 1500)
	w := s.subscribed(m, m.pipeline("a"), "a")
	m.publish("a", 2000, 2000)
	s.expect(append(upTo(1000), 2000)...) // the broker has dropped the rest, as the manual warns
	const warning = "no longer has the session"
	if strings.Contains(w.Output(), warning) {
		t.Fatal("the session was kept, but the worker warns")
	}
	m.restart()
	s.awaitOutput(w, warning)
}

func TestRetainedMessagesAndEdits(t *testing.T) {
	s := newSite(t)
	m := startMosquitto(t)
	m.publish("a", 1, 1, "-r")
	m.publish("c", 4, 4, "-r")
	w := s.subscribed(m, m.pipeline("a, b"), "b")
	s.expect(1)
	s.stop(w)

	w = s.subscribed(m, m.pipeline("a, b"), "b")
	m.publish("b", 2, 3)
	s.expect(1, 2, 3)
	s.stop(w)

	s.subscribed(m, m.pipeline("a, c"), "c")
	rig.Until(t, func() error {
		if !strings.HasSuffix(m.Output(), " b\n") {
			return fmt.Errorf("b is still subscribed")
		}
		return nil
	})
	m.publish("b", 100, 100)
	m.publish("a", 5, 5)
	s.expect(upTo(5)...)
}

// Clearing a retained message sends an empty one, which was an error row and stopped the run.
func TestClearingARetainedMessage(t *testing.T) {
	s := newSite(t)
	m := startMosquitto(t)
	s.subscribed(m, m.pipeline("a"), "a")
	m.publish("a", 1, 1, "-r")
	if out, err := exec.Command(filepath.Join(m.prefix, "bin", "mosquitto_pub"), "-h", "127.0.0.1", "-p", m.port, "-q", "1", "-t", "a", "-r", "-n").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	m.publish("a", 2, 2)
	s.expect(1, 2)
}

// Acknowledgements that wait for a timer slow a burst down, and those that a stop drops repeat its messages.
func TestCleanStopsRepeatNothing(t *testing.T) {
	s := newSite(t)
	m := startMosquitto(t, "max_queued_messages 0")
	const burst = 10_000
	for round := range 2 {
		w := s.subscribed(m, m.pipeline("a"), "a")
		published := make(chan error)
		go func() { published <- m.tryPublish(testwait.Limit, "a", round*burst+1, (round+1)*burst) }()
		s.await(round*burst + 1)
		s.stop(w)
		if err := <-published; err != nil {
			t.Fatal(err)
		}
	}
	s.run(m.pipeline("a"))
	s.expect(upTo(2 * burst)...)
}

func TestWrongSetup(t *testing.T) {
	s := newSite(t)
	lossy := startMosquitto(t, "max_qos 0")
	if said := lint(t, lossy.pipeline("a")); !strings.Contains(said, "only QoS 0") || !strings.Contains(said, "max_qos") {
		t.Errorf("lint prints %q", said)
	}
	if w := s.run(lossy.pipeline("a")); w.Wait() == nil || !strings.Contains(w.Output(), "only QoS 0") {
		t.Errorf("the run prints %q", w.Output())
	}
}

func TestTLSAndPasswords(t *testing.T) {
	s, dir := newSite(t), t.TempDir()
	cert, key, users := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), filepath.Join(dir, "users")
	for _, command := range [][]string{
		{install.Need(t, "openssl"), "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", cert},
		{filepath.Join(install.Conda(t, "mosquitto=2"), "bin", "mosquitto_passwd"), "-c", "-b", users, "anna", "hunter2"},
	} {
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command[0], err, out)
		}
	}
	m := startMosquitto(t, "certfile "+cert, "keyfile "+key, "password_file "+users)
	m.flags = []string{"--cafile", cert, "-u", "anna", "-P", "hunter2"}
	pipeline := func(password, tls string) string {
		return copying(`mqtt: {url: "mqtts://anna:%s@127.0.0.1:%s", topics: a, %s}`, password, m.port, tls)
	}
	trusting := "tls: {ca: '" + cert + "'}"
	for file, want := range map[string]string{pipeline("hunter2", ""): "tls.ca", pipeline("hunter22", trusting): "check the user and password"} {
		if said := lint(t, file); !strings.Contains(said, want) || strings.Contains(said, "hunter2") {
			t.Errorf("lint prints %q, want %q and no password", said, want)
		}
	}
	s.subscribed(m, pipeline("hunter2", trusting), "a")
	m.publish("a", 1, 100)
	s.expect(upTo(100)...)
}

func TestMQTTSurvives(t *testing.T) {
	s := newSite(t)
	m := startMosquitto(t, "max_queued_messages 0", "persistence true", "persistence_location "+t.TempDir()+string(os.PathSeparator))
	const batch = 50
	pipeline := func() string { return m.pipeline("a") }
	first := s.subscribed(m, pipeline(), "a")
	stop := load(t, func(n int) {
		for t.Context().Err() == nil && m.tryPublish(10*time.Second, "a", (n-1)*batch+1, n*batch) != nil {
			time.Sleep(50 * time.Millisecond)
		}
	})
	s.suffer(first, pipeline, m.restart)
	s.expectAtLeastOnce(stop() * batch)
}
