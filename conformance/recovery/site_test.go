//go:build unix

package recovery

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const tier = "s3://" + rig.Bucket + "/prod"

func TestMain(m *testing.M) { rig.Main(m) }

// site is the machines of one cluster.
type site struct {
	t       *testing.T
	env     []string
	brokers string
	console string
	data    string // of the last node
	nodes   []*rig.Process
}

func newSite(t *testing.T, store *rig.Store, env ...string) *site {
	return &site{t: t, env: append(env, "AWS_ENDPOINT_URL="+store.Endpoint()), data: t.TempDir()}
}

func (s *site) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), rig.Program(s.t), strings.Fields(line)...)
	cmd.Env = slices.Concat(os.Environ(), s.env)
	return cmd
}

func (s *site) background(line string) *rig.Process {
	return rig.Start(s.t, line, func() *exec.Cmd { return s.command(line) })
}

// try runs a client's command, and returns its standard output.
func (s *site) try(input, line string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), testwait.Limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, rig.Program(s.t), strings.Fields(line+" -b "+s.brokers)...)
	var said strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &said
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("millrace %s: %w\n%s%s", line, err, out, &said)
	}
	return string(out), nil
}

func (s *site) must(input, line string) string {
	s.t.Helper()
	out, err := s.try(input, line)
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

// await repeats a command until it prints text.
func (s *site) await(line, text string) {
	s.t.Helper()
	rig.Until(s.t, func() error {
		out, err := s.try("", line)
		if err == nil && !strings.Contains(out, text) {
			return fmt.Errorf("millrace %s prints no %q:\n%s", line, text, out)
		}
		return err
	})
}

func (s *site) startNode(flags string) {
	s.brokers, s.console = testseed.FreeAddress(s.t), testseed.FreeAddress(s.t)
	s.nodes = append(s.nodes, s.background(fmt.Sprintf("server --listen %s --tier %s --admin-listen %s --registry-listen none --config log.retention.check.interval.ms=1000 %s",
		s.brokers, tier, s.console, flags)))
}

// startThree starts two empty nodes, and one on s.data.
func (s *site) startThree() {
	seeds := []string{testseed.FreeAddress(s.t), testseed.FreeAddress(s.t), testseed.FreeAddress(s.t)}
	secret := rig.WriteFile(s.t, "secret", "a secret that is long enough for nodes")
	for i, data := range []string{s.t.TempDir(), s.t.TempDir(), s.data} {
		s.startNode(fmt.Sprintf("--data %s --seeds %s --node-secret-file %s --node-listen %s", data, strings.Join(seeds, ","), secret, seeds[i]))
	}
	s.must("", "cluster wait --nodes 3 --max-wait 2m")
}

func (s *site) backUp() { rig.BackUp(s.t, s.brokers) }

func (s *site) client(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.brokers))...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(cl.Close)
	return cl
}

func (s *site) kill() {
	for _, n := range s.nodes {
		n.Kill()
	}
}

func (s *site) startRestore(flags string) *rig.Process {
	return s.background(fmt.Sprintf("cluster restore --yes --data %s --tier %s %s", s.data, tier, flags))
}

func (s *site) restore(flags string) {
	s.t.Helper()
	if err := s.startRestore(flags).Wait(); err != nil {
		s.t.Fatal("restore:", err)
	}
}
