package log

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/join"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

func (c *testCluster) rotate(through int32) error {
	_, err := operator{node: c.node(through)}.RotateAuthority(within(c.t))
	return err
}

func (c *testCluster) mustRotate(through int32) {
	c.t.Helper()
	c.await("a rotation", func() bool { // a busy machine can make a node late
		err := c.rotate(through)
		if err != nil {
			c.t.Log(err)
		}
		return err == nil
	})
}

// storedKeys is what a copy of a data directory holds for its node.
type storedKeys struct {
	Key   peer.Key
	Chain []byte
}

func keysOn(t testing.TB, disk *vfstest.Mem) (k storedKeys) {
	t.Helper()
	payload, err := segment.ReadFrame(disk, "data/"+join.File, "MEMB")
	if err := errors.Join(err, json.Unmarshal(payload, &k)); err != nil {
		t.Fatal(err)
	}
	return k
}

// knownMembers is a peer.Membership that admits everybody.
type knownMembers map[int32]string

func (m knownMembers) Addresses() map[int32]string { return m }
func (knownMembers) Greeting() []byte              { return nil }
func (knownMembers) Admit(peer.Hello) error        { return nil }

// acceptsCertificate reports whether node to gets past TLS with a node 9 that has a certificate
// from an authority, and that trusts the cluster.
func (c *testCluster) acceptsCertificate(to int32, a *meta.Authority) bool {
	c.t.Helper()
	key := peer.NewKey()
	chain, issueErr := peer.Authority{Certificate: a.Certificate, Key: a.Key}.Issue(9, key.Public())
	credentials, parseErr := peer.NewCredentials(chain, key, c.image().Authority().Certificate)
	l, listenErr := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(issueErr, parseErr, listenErr); err != nil {
		c.t.Fatal(err)
	}
	n := peer.New(peer.Options{Listener: l, Address: l.Addr().String(), Cluster: c.image().ClusterID(), NodeID: 9, Logger: discard(),
		Credentials: func() *peer.Credentials { return credentials }})
	defer n.Close()
	n.Start(knownMembers{to: c.node(to).NodeAddress()})
	_, err := n.Dial(within(c.t), to, "greet")
	_, answered := errors.AsType[*peer.Rejection](err) // for its empty greeting
	return answered
}

// Every backup and retired disk held the authority's key for good.
func TestRotationLocksOutOldKeys(t *testing.T) {
	// The last step makes all nodes shake hands again, which takes a busy machine longer than the other tests' lag.
	c := newCopyingCluster(t, func(o *Options) { o.Cluster.maxLag = 20 * time.Second })
	p := newCopies(c, "a", []int32{1, 2, 3})
	old, oldKeys, unused := c.image().Authority(), keysOn(t, c.disk(2)), c.newMachine()
	c.await("the present authority to be accepted", func() bool { return c.acceptsCertificate(1, old) })
	rotated, written := make(chan struct{}), int64(0)
	go func() {
		defer close(rotated)
		for ctx := within(t); c.rotate(2) != nil && ctx.Err() == nil; {
		}
	}()
	for done := false; !done; written++ {
		select {
		case <-rotated:
			done = true
		default:
		}
		p.commit("during", 10)
	}
	p.checkEqual(written)
	for _, id := range c.running() {
		c.await("the new authority to be accepted", func() bool { return c.acceptsCertificate(id, c.image().Authority()) })
		if c.acceptsCertificate(id, old) {
			t.Errorf("node %d accepts the old authority", id)
		}
	}
	if _, err := peer.NewCredentials(keysOn(t, c.disk(2)).Chain, oldKeys.Key); err == nil {
		t.Error("the old key of node 2 suits its new certificate")
	}
	refusesToStart(t, unused, "get a new invitation")
	c.add()
	c.kill(1, 2, 3, 4)
	c.start(1, 2, 3, 4)
	c.awaitInSync()
}

// A rotation stops at each step in turn, because a node does not confirm it. That node then loses
// power, the cluster works, and a second rotation through another node ends with a fresh key.
func TestInterruptedRotation(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t)
	p := newCopies(c, "a", []int32{1, 2, 3})
	for step := range uint64(meta.RotationSteps) {
		began, third := c.image().Authority().Step(), c.node(3)
		third.peers.Handle("adopt-authority", func(ctx context.Context, _ int32, request []byte) ([]byte, error) {
			if uint64(request[0]) > began+step {
				return nil, errors.New("interrupted")
			}
			err := third.meta.Barrier(ctx)
			third.membership.sponsor.FollowAuthority(canceled()) // takes the step once
			return nil, err
		})
		c.node(1).peers.Disconnect(3) // a connection keeps its handler
		ctx, cancel := context.WithCancel(within(t))
		failed := make(chan error)
		go func() { _, err := operator{node: c.node(1)}.RotateAuthority(ctx); failed <- err }()
		c.await(fmt.Sprint("step ", step+1), func() bool { return c.image().Authority().Step() == began+step+1 })
		cancel()
		if err := <-failed; err == nil || !strings.Contains(err.Error(), "run the command again") {
			t.Fatal(err)
		}
		interrupted := c.image().Authority()
		c.crash(3)
		c.start(3)
		c.awaitInSync()
		p.commit("between", 10)
		c.mustRotate(2 + c.rng.Int32N(2))
		if now := c.image().Authority(); now.AlsoTrusted() != nil || bytes.Equal(now.Certificate, interrupted.AlsoTrusted()) || c.acceptsCertificate(3, interrupted) {
			t.Errorf("after step %d the second rotation has kept an authority of the first", step+1)
		}
	}
	p.checkEqual(meta.RotationSteps)
}

func TestRotationNeedsEveryNodeAndKeepsSeeds(t *testing.T) {
	testseed.Long(t)
	c := newSeededCluster(t, shortSessions)
	c.form()
	address := c.node(3).NodeAddress()
	c.kill(3)
	c.await("a refusal that names the node", func() bool { return strings.Contains(fmt.Sprint(c.rotate(1)), "start node 3") })
	if step := c.image().Authority().Step(); step != 0 {
		t.Fatalf("the refused rotation took %d steps", step)
	}
	c.start(3)
	c.mustRotate(1)
	c.kill(3)
	c.finish(c.begin(c.machine(address)))
	c.await("node 4 to replace node 3", func() bool { return c.node(4).Ready() == nil && c.image().Retired(3) })
}
