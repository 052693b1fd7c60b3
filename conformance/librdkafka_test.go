package conformance

import (
	"bufio"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/install"
)

// librdkafka as Python programs use it; kcat_test.go has an older one.
func TestLibrdkafkaScenario(t *testing.T) {
	dir := installLibrdkafka(t)
	overEach(t, func(t *testing.T, at endpoint) {
		runSteps(t, at, dir, filepath.Join("venv", "bin", "python"), "scenario.py")
	})
}

// A consumer that asked for its offsets while two of three nodes were down reported one error, and never read.
func TestLibrdkafkaStartsDuringAnOutage(t *testing.T) {
	dir := installLibrdkafka(t)
	c := cluster.Start(t, cluster.Options{})
	cl := c.Client()
	admin := kadm.NewClient(cl)
	if _, err := admin.CreateTopic(t.Context(), 1, 3, nil, "outage"); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "outage", Value: []byte("first")}).FirstErr(); err != nil {
		t.Fatal(err)
	}

	var stderr strings.Builder
	consumer := exec.CommandContext(t.Context(), filepath.Join(dir, "venv", "bin", "python"), "outage.py", strings.Join(c.Brokers(), ","))
	consumer.Dir, consumer.Stderr = dir, &stderr
	in, errIn := consumer.StdinPipe()
	out, errOut := consumer.StdoutPipe()
	if err := errors.Join(errIn, errOut, consumer.Start()); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	lines.Scan() // ready

	coordinator := admin.FindGroupCoordinators(t.Context(), "outage")["outage"]
	if coordinator.Err != nil {
		t.Fatal(coordinator.Err)
	}
	others := c.Others(c.Node(coordinator.NodeID))
	for _, n := range others {
		n.Kill()
	}
	fmt.Fprintln(in)
	time.Sleep(12 * time.Second) // a node holds the request for 9 s at most
	for _, n := range others {
		n.Start()
	}
	lines.Scan()
	if err := consumer.Wait(); err != nil || lines.Text() != "first" {
		t.Errorf("the consumer read %q: %v\n%s", lines.Text(), err, stderr.String())
	}
}

func installLibrdkafka(t *testing.T) (dir string) {
	programs, err := filepath.Glob("librdkafka/*.py")
	if err != nil {
		t.Fatal(err)
	}
	return install.Venv(t, "librdkafka", append(programs, "librdkafka/requirements.txt")...)
}
