package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// subnet begins the addresses inside the namespaces, which have no route to anywhere else.
const subnet = "192.0.2." // reserved for documentation (RFC 5737)

// retryPause is added to testwait's pause between two tries of Await. Most tries ask every node, and the nodes
// need the processors for the test's load.
const retryPause = 100 * time.Millisecond

// Network is a set of machines on one bridge, with the test's clients beside them. Dial and ClientOf are safe
// for concurrent use. All other methods, and those of its machines, belong to the test's goroutine, and end
// the test if they fail.
//
// An isolated network leaves nothing behind, even if the test is killed, and never changes the host's network
// or mounts. Its namespaces have no names: threads of the test hold them. When those threads end, the kernel
// kills the processes and removes the interfaces, filter rules, mounts and loop devices.
type Network struct {
	t   testing.TB
	dir string
	// hub holds the bridge and the clients. On loopback it is nil, and noHub is the reason.
	hub       *namespace
	noHub     error
	machines  []*Machine
	processes []*Process
}

// NewNetwork returns a network without machines. If it is isolated, each machine gets a network and a mount
// namespace. Without the rights for that they share loopback, and the first fault that needs a namespace
// skips the test. The end of the test kills all processes.
func NewNetwork(t testing.TB, isolated bool) *Network {
	t.Helper()
	nw := &Network{t: t, dir: t.TempDir(), noHub: errors.New("the network is not isolated")}
	t.Cleanup(nw.close)
	if isolated {
		nw.noHub = nw.createHub()
	}
	return nw
}

// Dial connects a client to a machine.
func (nw *Network) Dial(ctx context.Context, network, addr string) (conn net.Conn, err error) {
	err = nw.hub.withNetwork(func() (err error) {
		conn, err = (&net.Dialer{Timeout: time.Second}).DialContext(ctx, network, addr)
		return err
	})
	return conn, err
}

// CanCut returns why the network cannot be cut, or nil.
func (nw *Network) CanCut() error {
	if nw.hub == nil {
		return nw.noHub
	}
	_, err := output(nw.hub, "nft", "list", "ruleset")
	return err
}

// ClientOf returns a client of the given brokers. The end of the test closes it.
func (nw *Network) ClientOf(brokers []string, opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(brokers...), kgo.Dialer(nw.Dial), kgo.DisableClientMetrics(), kgo.AlwaysRetryEOF(),
		kgo.MetadataMinAge(100 * time.Millisecond),
	}, opts...)...)
	if err != nil {
		panic(err) // conflicting options
	}
	nw.t.Cleanup(cl.Close)
	return cl
}

// Await polls until the condition returns nil. It fails the test with the condition's last error at
// testwait.Limit, and at once if a process has ended unexpectedly.
func (nw *Network) Await(what string, condition func() error) {
	nw.t.Helper()
	var last error
	began := time.Now()
	testwait.For(nw.t, func() error {
		nw.t.Helper()
		for _, p := range nw.processes {
			p.checkAlive()
		}
		err := condition()
		if err == nil {
			return nil
		}
		last = err
		time.Sleep(retryPause)
		return fmt.Errorf("%s: %w", what, err)
	})
	if took := time.Since(began); took > 10*time.Second && last != nil {
		nw.t.Logf("waited %.0f s for %s, last because: %v", took.Seconds(), what, last)
	}
}

// SaveLogs copies the output of all processes to dir. It kills the processes first, but after a failure lets
// them print their stacks.
func (nw *Network) SaveLogs(dir string) error {
	if nw.t.Failed() {
		for _, p := range nw.processes {
			_ = p.cmd.Process.Signal(syscall.SIGQUIT)
		}
		time.Sleep(time.Second)
	}
	nw.killAll()
	return os.CopyFS(dir, os.DirFS(filepath.Join(nw.dir, "logs")))
}

// createHub creates the namespace for the bridge and the clients, or returns why it cannot.
func (nw *Network) createHub() error {
	hub, err := newNamespace()
	if err != nil {
		return err
	}
	// Without an address of its own, a bridge may change it whenever a node is added.
	if _, err := output(hub, "ip", "link", "add", "hub", "address", "02:00:00:00:00:fe", "up", "type", "bridge"); err != nil {
		hub.close()
		return err
	}
	nw.hub = hub
	nw.ip(hub, "address add %s254/24 dev hub", subnet)
	nw.ip(hub, "link set lo up")
	return nil
}

func (nw *Network) ip(ns *namespace, format string, args ...any) {
	nw.t.Helper()
	nw.configure(ns, "ip", strings.Fields(fmt.Sprintf(format, args...))...)
}

func (nw *Network) killAll() {
	for _, p := range slices.Backward(nw.processes) { // a tracer before the node that it holds
		p.kill()
	}
}

func (nw *Network) close() {
	nw.killAll()
	for _, m := range nw.machines {
		if nw.t.Failed() && m.process != nil {
			nw.t.Logf("the log of %s ends:\n%s", m.name, m.process.tail(10))
		}
		m.ns.close()
	}
	nw.hub.close()
}

// output runs a command in a namespace and returns its standard output.
func output(ns *namespace, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), testwait.Limit)
	defer cancel()
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := ns.start(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s%s", filepath.Base(program), strings.Join(args, " "), err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

// configure runs a command that changes a namespace. It never runs on the host.
func (nw *Network) configure(ns *namespace, program string, args ...string) {
	nw.t.Helper()
	if ns == nil {
		nw.t.Skipf("this fault needs namespaces: %v", nw.noHub)
	}
	_, err := output(ns, install.Need(nw.t, program), args...)
	nw.must(err)
}

func (nw *Network) must(err error) {
	nw.t.Helper()
	if err != nil {
		nw.t.Fatal(err)
	}
}
