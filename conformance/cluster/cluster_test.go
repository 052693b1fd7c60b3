package cluster

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// machines returns isolated nodes without processes. A fault that had no effect would let every test of the
// product pass, so the tests below check the faults themselves.
func machines(t *testing.T, disks bool) (c *Cluster, a, b *Node) {
	c = &Cluster{Network: NewNetwork(t, true), opts: Options{Disks: disks}}
	if err := c.CanCut(); err != nil {
		t.Skipf("needs namespaces and nft: %v", err)
	}
	return c, c.addNode(), c.addNode()
}

func TestCuts(t *testing.T) {
	c, a, b := machines(t, false)
	for _, n := range c.Nodes() {
		c.must(n.ns.withNetwork(func() error {
			l, err := net.Listen("tcp", n.peerAddr)
			if err == nil {
				t.Cleanup(func() { _ = l.Close() })
			}
			return err
		}))
	}
	dial := func(from *namespace, to *Node) func() error {
		return func() error {
			conn, err := (&Network{hub: from}).Dial(t.Context(), "tcp", to.peerAddr)
			if err != nil {
				return err
			}
			return conn.Close()
		}
	}
	c.CutConnections(a, b)
	if dial(a.ns, b)() == nil {
		t.Error("connected through a cut")
	}
	c.Await("the other direction", dial(b.ns, a))
	c.Isolate(a)
	if dial(b.ns, a)() == nil {
		t.Error("connected to an isolated node")
	}
	c.Await("a client's connection", dial(c.hub, a))
	c.Heal()
	c.Await("the cut to heal", dial(a.ns, b))
	a.Disconnect()
	if dial(c.hub, a)() == nil || dial(a.ns, b)() == nil {
		t.Error("connected to or from a disconnected machine")
	}
	c.Heal()
	c.Await("the machine to return", dial(c.hub, a))
}

func TestPowerCutDiscardsUnsyncedWrites(t *testing.T) {
	c, n, _ := machines(t, true)
	n.process = c.spawn(n.ns, n.name, "sleep", "600")
	f, err := os.Create(filepath.Join(n.ns.path(n.disk), "file"))
	c.must(err)
	_, _ = f.WriteString("synced")
	c.must(f.Sync())
	_, _ = f.WriteString(" and not")
	c.must(f.Close())
	c.PowerCut(n)
	n.boot()
	if b, err := os.ReadFile(f.Name()); string(b) != "synced" {
		t.Errorf("the file has %q, %v", b, err)
	}
	const bootID = "/proc/sys/kernel/random/boot_id"
	host, _ := os.ReadFile(bootID)
	if own, err := output(n.ns, "cat", bootID); err != nil || own == string(host) {
		t.Errorf("the node has the host's boot id: %v", err)
	}
	if mounts, _ := os.ReadFile("/proc/self/mounts"); strings.Contains(string(mounts), c.dir) {
		t.Errorf("the host sees the node's mounts:\n%s", mounts)
	}
}
