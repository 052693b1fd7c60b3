package log

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/join"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
)

// refusesToStart checks that a machine's node fails to open with one line that contains want.
func refusesToStart(t *testing.T, m *machine, want string) error {
	t.Helper()
	err := m.start(within(t))
	if err == nil {
		_ = m.close(canceled())
		t.Fatalf("the node started, want %q", want)
	}
	t.Log(err)
	if text, i := err.Error(), m.opts.Cluster.Join; !strings.Contains(text, want) || strings.Contains(text, "\n") || len(i) > 50 && strings.Contains(text, i[25:50]) {
		t.Errorf("got %q, want %q in one line without the secret", err, want)
	}
	return err
}

func (c *testCluster) memberCount() int { return len(slices.Collect(c.image().Nodes())) }

// unusedAddress returns a loopback address that was free a moment ago.
func unusedAddress(t *testing.T) string {
	l, err := net.Listen("tcp", ownLoopback())
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

func TestJoinRefusesBadInput(t *testing.T) {
	t.Parallel()
	var offset atomic.Int64
	c := newCluster(t, 1, func(o *Options) {
		o.Cluster.now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
	})
	other := newCluster(t, 1)
	other.invite()
	// misdirected returns an invitation from a node that advertises an address that is not its own.
	misdirected := func(address string) string {
		return newCluster(t, 1, func(o *Options) { o.Cluster.Advertised = address }).invite()
	}
	expired := c.invite()
	offset.Store(int64(time.Hour))
	good := c.invite()
	newMachine := func() *machine { return c.newMachine(func(o *Options) { o.Cluster.Join = good }) }

	for want, change := range map[string]func(*ClusterOptions){
		`starts with "mr-"`:                func(o *ClusterOptions) { o.Join = c.node(1).NodeAddress() },
		"cut short":                        func(o *ClusterOptions) { o.Join = good[:len(good)-9] },
		"the invitation expired at":        func(o *ClusterOptions) { o.Join = expired },
		"add --node-listen":                func(o *ClusterOptions) { o.Listen = "" },
		"is not host:port":                 func(o *ClusterOptions) { o.Listen = "9190" },
		"the port is in use":               func(o *ClusterOptions) { o.Listen = c.node(1).NodeAddress() },
		"already the address of node 1":    func(o *ClusterOptions) { o.Advertised = c.node(1).NodeAddress() },
		"node 1 cannot reach this node at": func(o *ClusterOptions) { o.Advertised = unusedAddress(t) },
		"something else answers there":     func(o *ClusterOptions) { o.Advertised = c.addr(1) },
		"another node answers there":       func(o *ClusterOptions) { o.Advertised = other.node(1).NodeAddress() },
		"clock differs from that of node":  func(o *ClusterOptions) { o.now = func() time.Time { return time.Now().AddDate(1, 0, 0) } },
		"not of --listen":                  func(o *ClusterOptions) { o.Join = misdirected(c.addr(1)) },
		"a node of another cluster":        func(o *ClusterOptions) { o.Join = misdirected(other.node(1).NodeAddress()) },
		"inviting node does not answer":    func(o *ClusterOptions) { o.Join, o.retryFor = misdirected(unusedAddress(t)), 1 },
		"need all of":                      func(o *ClusterOptions) { o.CertFile = "node.pem" },
	} {
		m := newMachine()
		change(&m.opts.Cluster)
		refusesToStart(t, m, want)
		if names, err := m.disk.List("data"); err == nil {
			t.Errorf("%s: the directory was created, with %v", want, names)
		}
	}

	m := newMachine()
	m.opts.NodeID = 1
	refusesToStart(t, m, "node id 1 is taken")

	m = newMachine()
	if err := errors.Join(vfs.MkdirAll(m.disk, "data"), vfs.WriteFile(m.disk, "data/notes", nil)); err != nil {
		t.Fatal(err)
	}
	refusesToStart(t, m, `holds "notes"`)

	m = newMachine()
	closeNode(t, openNode(t, m.disk))
	m.disk.Inject(func(op vfstest.Op, name string) error {
		if op.Changes() {
			t.Errorf("a refused directory was changed: %v %s", op, name)
		}
		return nil
	})
	refusesToStart(t, m, "already holds the data of another cluster")

	m = newMachine()
	m.disk = other.disk(1).KillClone()
	refusesToStart(t, m, "the invitation is for another cluster")

	if n := c.memberCount(); n != 1 {
		t.Errorf("%d members after refusals only", n)
	}
	c.add(func(o *Options) { o.Cluster.Join = " " + good[:60] + "\n  " + good[60:] + "\r\n" })
	c.awaitLog(2, "add a third")
	refusesToStart(t, newMachine(), "already used by node 2")
	for id, m := range c.machines {
		if m.log.contains(good[25:50]) {
			t.Errorf("node %d logged the secret", id)
		}
	}
}

// The power fails at the first write, then at the second, and so on until the directory is
// initialized. Each time the same command runs again on what is left.
func TestJoinSurvivesPowerCuts(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	c := newCluster(t, 1)
	m := c.newMachine(func(o *Options) { o.NodeID = 0 })
	cuts, repeats := 0, 0
	for ; ; cuts++ {
		if _, err := m.disk.Stat("data/node"); err == nil {
			break
		}
		repeats += c.memberCount() - 1
		var writes atomic.Int64
		m.disk.Inject(func(op vfstest.Op, name string) error {
			if op.Changes() && (writes.Add(1) > int64(cuts) || strings.Contains(name, "topics")) {
				return errors.New("power cut")
			}
			return nil
		})
		refusesToStart(t, m, "power cut")
		m.disk = m.disk.CrashClone(c.rng)
	}
	c.machines[2] = m
	c.start(2)
	if n := c.node(2); n.NodeID() != 2 || n.ClusterID() != c.node(1).ClusterID() || c.memberCount() != 2 || repeats < 2 {
		t.Errorf("node %d of %d after %d cuts, %d of them as a member", n.NodeID(), c.memberCount(), cuts, repeats)
	}
}

func TestMembersRestartAndMove(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	c := newCluster(t, 3)
	kept := c.node(1).NodeAddress()
	c.killAll()

	c.machines[1].opts.Cluster.Listen = ""
	alone := c.machines[1].opts
	ctx, cancel := context.WithCancel(within(t))
	defer cancel()
	alone.FS, alone.Cluster.Waiting = c.disk(1), func(reason string) {
		if strings.Contains(reason, "1 of 3 voters") {
			cancel()
		}
	}
	if _, err := Open(ctx, alone); !errors.Is(err, context.Canceled) {
		t.Fatalf("a start without a majority: %v", err)
	}

	// The majority needs the node that has moved. Nodes 2 and 3 still have their invitations.
	moved := unusedAddress(t)
	c.machines[2].opts.Cluster.Listen = moved
	c.start(1, 2)
	c.start(3)
	c.awaitInSync()
	if im := c.node(3).meta.Image(); im.Node(1).Address != kept || im.Node(2).Address != moved || c.memberCount() != 3 {
		t.Errorf("nodes %+v and %+v, want them at %s and %s", im.Node(1), im.Node(2), kept, moved)
	}
}

// A wrong address was committed, or its node waited forever and advised a recovery.
func TestMemberRefusesAWrongAddress(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	c := newCluster(t, 2)
	m, address := c.machines[2], c.node(2).NodeAddress()
	c.kill(2)
	o := &m.opts.Cluster
	for _, wrong := range [][2]string{{address, unusedAddress(t)}, {address, c.node(1).NodeAddress()}, {unusedAddress(t), address}} {
		o.Listen, o.Advertised = wrong[0], wrong[1]
		refusesToStart(t, m, "node 1 cannot reach this node at "+o.Advertised)
		if got := c.image().Node(2).Address; got != address {
			t.Errorf("%s was committed", got)
		}
	}
	o.Listen, o.Advertised = "", ""
	c.start(2)
	if got := c.node(2).NodeAddress(); got != address {
		t.Errorf("%s was stored", got)
	}
}

func TestWipedFounderRejoinsAtItsAddress(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	c := newCluster(t, 3)
	address := c.node(1).NodeAddress()
	atAddress := func(o *Options) { o.Cluster.Listen = address }
	c.kill(1)

	// Without seeds it cannot authenticate the members that dial it. Anybody could once stop it so.
	separate := newCluster(t, 1, atAddress)
	separate.awaitLog(1, "serves as a separate cluster")
	separate.stop(1) // reports a failure

	c.add(atAddress, func(o *Options) { o.Cluster.Rack = "r" })
	if n := c.node(4); n.NodeAddress() != address || n.ClusterID() != c.node(2).ClusterID() || c.image().Broker(4).Rack != "r" {
		t.Errorf("node 4 is at %s in cluster %s: %+v", n.NodeAddress(), n.ClusterID(), c.image().Broker(4))
	}
	c.await("node 1 to be retired", func() bool {
		_, _ = host.Ask[any](within(t), c.node(c.controller()).meta, meta.RetireNode{NodeID: 1, Dead: true})
		return c.image().Retired(1)
	})
	c.awaitFormed()

	// The old disk turns up. It learns of its retirement, and remembers it.
	old := c.machines[1]
	old.opts.Cluster.Listen = ownLoopback()
	for range 2 {
		if err := refusesToStart(t, old, "was retired"); !errors.Is(err, ErrRetired) {
			t.Error(err)
		}
		c.killAll()
	}
}

func TestOwnNodeCertificates(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	signedBy := func(a *authority, change ...func(*x509.Certificate)) func(*Options) {
		return func(o *Options) {
			name := fmt.Sprint("node", a.made)
			host := func(c *x509.Certificate) { c.IPAddresses = []net.IP{net.ParseIP(hostOf(o.Cluster.Listen))} }
			a.issue(name, pkix.Name{CommonName: name}, append([]func(*x509.Certificate){host}, change...)...)
			o.Cluster.CertFile, o.Cluster.KeyFile, o.Cluster.CAFile = a.path(name+".pem"), a.path(name+".key"), a.path("ca.pem")
		}
	}
	without := func(o *Options) { o.Cluster.CertFile, o.Cluster.KeyFile, o.Cluster.CAFile = "", "", "" }
	c := newCluster(t, 1, signedBy(a))
	for want, change := range map[string]func(*Options){
		"add --node-tls-cert":        without,
		"not valid for this cluster": signedBy(newAuthority(t)),
		"IP SANs":                    signedBy(a, func(c *x509.Certificate) { c.IPAddresses = nil }),
		"incompatible key usage":     signedBy(a, func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }),
		"has expired":                signedBy(a, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }),
	} {
		refusesToStart(t, c.newMachine(change), want)
	}
	c.add()
	if c.image().Authority() != nil {
		t.Error("the cluster made an authority of its own")
	}
	c.kill(2)
	without(&c.machines[2].opts)
	refusesToStart(t, c.machines[2], "add --node-tls-cert")

	// A cluster with its own authority switches over.
	c = newCluster(t, 1)
	refusesToStart(t, c.newMachine(signedBy(a)), "leave out the --node-tls flags")
	c.add()
	c.kill(1, 2)
	for _, m := range c.machines {
		signedBy(a)(&m.opts)
	}
	c.start(1, 2)
	c.add(signedBy(a))
}

func TestNodeListenerServesNoClients(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.invite()
	if err := client(t, c.node(1).NodeAddress()).Ping(within(t)); err == nil {
		t.Error("a Kafka client was served")
	}
	c.awaitLog(1, "serves only this cluster's nodes")

	lone := openNode(t, vfstest.NewMem())
	if _, err := lone.Invite(within(t)); err == nil || !strings.Contains(err.Error(), "--node-listen") || lone.NodeAddress() != "" {
		t.Errorf("a lone node at %q: %v", lone.NodeAddress(), err)
	}
}

func TestKeysArePrivateAndVerified(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := openNode(t, vfs.OS(), func(o *Options) { o.DataDir, o.Cluster.Listen = dir, "127.0.0.1:0" })
	if err := os.Chmod(filepath.Join(dir, metadataDir), 0o750); err != nil { // as the first release made it
		t.Fatal(err)
	}
	if _, err := n.Invite(within(t)); err != nil {
		t.Fatal(err)
	}
	closeNode(t, n)
	for _, name := range []string{join.Dir, metadataDir} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o700 {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
	if err := os.Truncate(filepath.Join(dir, join.File), 100); err != nil {
		t.Fatal(err)
	}
	if r, err := Verify(within(t), dir); err != nil || len(r.Findings) != 1 || r.Findings[0].File != join.File {
		t.Errorf("Verify: %+v, %v", r.Findings, err)
	}
	if _, err := Open(within(t), Options{DataDir: dir, Logger: discard()}); err == nil || !strings.Contains(err.Error(), "restore that file") {
		t.Errorf("Open: %v", err)
	}
}

func TestNodeListenerAtLevel1LeavesNoTrace(t *testing.T) {
	t.Parallel()
	disk := unpackRelease(t, "testdata/releases/ce40516/stopped.tar.gz")
	n := openNode(t, disk, releaseOptions, func(o *Options) { o.Cluster.Listen = "127.0.0.1:0" })
	if _, err := n.Invite(within(t)); err == nil || !strings.Contains(err.Error(), "cluster finalize 2") {
		t.Errorf("an invitation at level 1: %v", err)
	}
	if _, err := disk.Stat(releaseDir + "/" + join.Dir); err == nil {
		t.Error("the directory has an entry that the released program refuses")
	}
	finalizeLevel2(t, n)
	if _, err := n.Invite(within(t)); err != nil {
		t.Error(err)
	}
}
