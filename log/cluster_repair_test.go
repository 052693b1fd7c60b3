package log

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/plain"
	"github.com/millrace/millrace/log/internal/replica"
)

// rot changes a byte of batch i on a node, in a topic whose n batches have one size.
func (p copies) rot(node int32, i, n int64) {
	p.t.Helper()
	if err := p.log(node).Checkpoint(); err != nil { // reads trust what is newer
		p.t.Fatal(err)
	}
	size, one := p.log(node).Size()/n, make([]byte, 1)
	at := i*size + 16 + p.rng.Int64N(size-16)
	f, err := p.disk(node).OpenWrite(p.dir() + "/00000000000000000000.log")
	if err == nil {
		_, err = f.ReadAt(one, at)
	}
	if err == nil {
		_, err = f.WriteAt([]byte{^one[0]}, at)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

func newRotting(c *testCluster, name string, nodes ...int32) (p copies, intact []byte) {
	p = newCopies(c, name, nodes)
	for i := range 9 {
		p.commit(fmt.Sprint(i), 100)
	}
	p.checkEqual(9)
	return p, p.content(nodes[0])
}

func (p copies) awaitRepaired(node int32, n int64) {
	p.t.Helper()
	p.await(fmt.Sprintf("%d repairs on node %d", n, node), func() bool { return p.node(node).disk.Stats().Repaired == n })
}

// One bad byte in each replica, in different batches, took a partition offline for good. Nothing
// read the followers, and the leader was set aside whole.
func TestBadByteInEachReplicaIsRepairedUnread(t *testing.T) {
	c := newCopyingCluster(t, func(o *Options) { o.scrubInterval = 100 * time.Millisecond })
	p, intact := newRotting(c, "rotting", 1, 2, 3)
	for node := range int32(3) {
		p.rot(node+1, int64(3*node), 9)
	}
	for node := range int32(3) {
		p.awaitRepaired(node+1, 1)
		if !bytes.Equal(p.content(node+1), intact) {
			t.Errorf("node %d has other bytes than before", node+1)
		}
	}
}

func TestHoleWaitsForTheIntactReplica(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t)
	p, intact := newRotting(c, "rotting", 1, 2, 3)
	c.stop(3)
	p.rot(1, 4, 9)
	p.rot(2, 4, 9)
	if _, err := p.led().Fetch(4, 1<<20, replica.ReadUncommitted, true); !errors.Is(err, kerr.KafkaStorageError) {
		t.Fatal(err)
	}
	c.awaitLog(1, "first_offset=4 last_offset=4")
	if r := (operator{node: c.node(1)}).report(within(t)); r.DamagedReplicas != 1 {
		t.Errorf("the node reports %+v", r)
	}
	for _, offset := range []int64{0, 5} {
		if r, err := p.led().Fetch(offset, 1<<20, replica.ReadUncommitted, true); err != nil || len(r.Batches) != 4*len(intact)/9 {
			t.Errorf("from offset %d: %d bytes, %v", offset, len(r.Batches), err)
		}
	}
	p.commit("later", 100)
	c.start(3)
	p.awaitRepaired(1, 1)
	p.awaitRepaired(2, 1) // it found its own hole when it was asked
	p.checkEqual(10)
}

// A replica that cannot be repaired from an intact one is copied whole.
func TestUnfitReplicaIsCopiedAgain(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t)
	p, intact := newRotting(c, "rotting", 1, 2)
	c.node(2).peers.Handle("excerpt", func(context.Context, int32, []byte) ([]byte, error) {
		return new(plain.Codec).Encode(struct{ Unfit string }{"it differs"}), nil
	})
	p.rot(1, 4, 9)
	if err := p.log(1).Verify(within(t)); err == nil {
		t.Fatal("no damage")
	}
	c.await("another leader", func() bool { return p.state().Leader == 2 })
	p.checkEqual(9)
	if !bytes.Equal(p.content(1), intact) {
		t.Error("node 1 has other bytes than before")
	}
}

// A lone node has no other copy. It names the batch, serves all others, and keeps doing so after a restart.
func TestLoneNodeServesAroundDamage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, func(o *Options) { o.scrubInterval = 100 * time.Millisecond })
	p, intact := newRotting(c, "rotting", 1)
	p.rot(1, 4, 9)
	c.awaitLog(1, "topic=rotting partition=0 first_offset=4 last_offset=4")
	c.kill(1)
	c.start(1)
	c.await("the hole to be found again", func() bool { return c.node(1).disk.Stats().Holes == 1 })
	for _, offset := range []int64{0, 5} {
		if r, err := p.led().Fetch(offset, 1<<20, replica.ReadUncommitted, true); err != nil || len(r.Batches) != 4*len(intact)/9 {
			t.Errorf("from offset %d: %d bytes, %v", offset, len(r.Batches), err)
		}
	}
	p.commit("later", 100)
}
