package replica

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/peer/peertest"
	"github.com/millrace/millrace/log/internal/replica/transport"
	"github.com/millrace/millrace/log/internal/replication"
	"github.com/millrace/millrace/log/internal/storage"
)

// staged is a replica with a prepared log, on a node without metadata. Node 1 leads.
type staged struct {
	*local
	m  *Manager
	fs *vfstest.Mem
}

// placed gives a batch its offset and leader epoch.
func placed(offset int64, epoch int32, b []byte) []byte {
	h, _ := record.ParseHeader(b)
	h.BaseOffset, h.LeaderEpoch = offset, epoch
	h.Put(b)
	return b
}

func recordAt(offset int64, epoch int32) []byte { return placed(offset, epoch, batch("x")) }

// stage returns a replica that has copied batches and then restarted.
func stage(t *testing.T, fabric *peertest.Fabric, node int32, high int64, batches ...[]byte) staged {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	fs := vfstest.NewMem()
	disk, err := storage.Open(storage.Options{FS: fs, Dir: "data", Logger: quiet})
	check(err)
	t.Cleanup(func() { check(disk.Close(1)) })
	r := &local{ref: meta.PartitionRef{Topic: meta.ID{1}}, topic: &meta.Topic{Name: "a"}, state: &meta.Partition{Leader: 1, LeaderEpoch: 9}}
	r.log, err = disk.OpenLog(r.ref.Topic, 0, storage.Config{})
	check(errors.Join(err, disk.Replicas().Enable()))
	for _, b := range batches {
		_, err := r.log.Append(b, storage.AppendOptions{Origin: storage.Replication})
		check(err)
	}
	check(r.log.Close())
	r.log, err = disk.ReopenLog(r.ref.Topic, 0, storage.Config{})
	check(err)
	r.log.Replica().SetHighWatermark(high)

	m := &Manager{o: Options{NodeID: node, Peers: fabric.Network(node), MaxLag: 100 * time.Millisecond}, broker: &meta.Broker{},
		rewriting: make(chan struct{}, 1), replicas: map[meta.PartitionRef]*local{r.ref: r}}
	m.reconciler, m.reporter = newReconciler(m), newReporter(m)
	if node == 1 {
		check(r.log.SetLeaderEpoch(9))
		r.leader = newPartition(m, r)
		r.leader.step(func(l *replication.Leader) {
			l.Lead(0, replication.State{LeaderEpoch: 9, ISR: []int32{1, 3}, Replicas: []replication.Replica{{Member: replication.Member{Node: 2}}}})
		})
	}
	rate := func() int64 { return catchUpRate }
	m.transport = transport.New(transport.Options{Peers: m.o.Peers, Source: m.source, SendRate: rate, ReceiveRate: rate, Logger: quiet})
	t.Cleanup(func() {
		m.transport.Close()
		r.dropRole(errClosing)
	})
	return staged{r, m, fs}
}

// catchUp follows until the leader finds the logs equal. It returns false if the follower
// disputes the leader instead.
func (s staged) catchUp(t *testing.T, leader staged) bool {
	t.Helper()
	if err := (change{local: s.local, m: s.m}).follow(); err != nil {
		t.Fatal(err)
	}
	equal := func() (ok bool) {
		leader.leader.step(func(l *replication.Leader) { ok = l.Hold() == leader.log.LogEnd() })
		return ok
	}
	disputed := false
	testwait.For(t, func() error {
		if equal() {
			return nil
		}
		disputed = len(s.m.reporter.disputes.Take()) > 0
		if disputed {
			return nil
		}
		return fmt.Errorf("the follower is stuck at offset %d", s.log.LogEnd())
	})
	return !disputed
}

// A leader that has copied a compacted log ends an epoch before the gap. A follower whose
// log ended in the gap took that for a loss of committed records, and went to quarantine.
func TestFollowerTellsCompactionFromLoss(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		leader [][]byte
		intact bool
	}{
		{"a gap", [][]byte{recordAt(0, 1), recordAt(3, 2)}, true},
		{"a gap with the whole epoch", [][]byte{recordAt(0, 0), recordAt(3, 2)}, true},
		{"a gap at the log start", [][]byte{recordAt(7, 2)}, true},
		{"a replaced record after a gap", [][]byte{recordAt(0, 1), recordAt(2, 2)}, false},
		{"a replaced record before a gap", [][]byte{recordAt(0, 1), recordAt(1, 2), recordAt(7, 2)}, false},
		{"a short log", [][]byte{recordAt(0, 1)}, false},
	} {
		fabric := peertest.New(t)
		leader := stage(t, fabric, 1, 0, c.leader...)
		s := stage(t, fabric, 2, 3, recordAt(0, 1), recordAt(1, 1), recordAt(2, 1))
		if got := s.catchUp(t, leader); got != c.intact {
			t.Errorf("%s: the follower counts as intact: %t", c.name, got)
		}
		// A consumer at the same position must not be told of a truncation either.
		if _, end := leader.leader.ConsumerEpochEnd(1); (end >= 3) != c.intact {
			t.Errorf("%s: for consumers the epoch ends at %d", c.name, end)
		}
		if got := leader.leader.Diverged(1, 3); got == c.intact {
			t.Errorf("%s: a consumer's fetch has diverged: %t", c.name, got)
		}
	}
}

// Recovery counts every marker as committed. When the follower then truncated an abort
// marker, it kept its last stable offset and served the aborted records as committed.
func TestTruncatedMarkerHidesItsTransactionAgain(t *testing.T) {
	t.Parallel()
	fabric := peertest.New(t)
	data := placed(0, 1, producerBatch(transactional(7, 0), 1000, "aborted"))
	abort := placed(1, 1, record.ControlBatch(record.Control{Marker: record.Abort}, 7, 0, 1000))
	leader, s := stage(t, fabric, 1, 1, data), stage(t, fabric, 2, 1, data, abort)
	if !s.catchUp(t, leader) {
		t.Fatal("the follower counts as damaged")
	}
	if r, err := s.follower.View.Fetch(0, 1<<10, ReadCommitted, true); err != nil || len(r.Batches) > 0 {
		t.Errorf("the follower serves %q with the aborted transactions %v, %v", recordsOf(t, r.Batches), r.Aborted, err)
	}
}

// On a full disk a truncation removed the records but not their leader epoch. The log then
// rejected the leader's batches of an earlier epoch until the leader changed.
func TestFollowerRecoversFromTruncationOnAFullDisk(t *testing.T) {
	t.Parallel()
	fabric := peertest.New(t)
	leader := stage(t, fabric, 1, 1, recordAt(0, 1), recordAt(1, 1))
	s := stage(t, fabric, 2, 1, recordAt(0, 1), recordAt(1, 2))
	var failed atomic.Bool
	s.fs.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpWrite && strings.Contains(name, "leader-epochs") && !failed.Swap(true) {
			return syscall.ENOSPC
		}
		return nil
	})
	if intact := s.catchUp(t, leader); !intact || !failed.Load() {
		t.Errorf("the follower counts as intact: %t; the disk was full: %t", intact, failed.Load())
	}
}

// interruption is a storage.Allocator that runs in the middle of a read.
type interruption func()

func (f interruption) Buffer(n int) []byte {
	f()
	return make([]byte, n)
}

// A read took the last stable offset from before a truncation, and the aborted transactions
// from after it.
func TestReadAcrossATruncationIsRefused(t *testing.T) {
	t.Parallel()
	fabric := peertest.New(t)
	data := placed(0, 1, producerBatch(transactional(7, 0), 1000, "aborted"))
	abort := placed(1, 1, record.ControlBatch(record.Control{Marker: record.Abort}, 7, 0, 1000))
	s := stage(t, fabric, 2, 1, data, abort)
	s.follower = newFollower(s.m, s.local)
	truncate := sync.OnceFunc(func() { s.catchUp(t, stage(t, fabric, 1, 1, data)) })
	r, err := s.follower.FetchInto(interruption(truncate), 0, len(data), ReadCommitted, true)
	if !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Errorf("the follower serves %q with the aborted transactions %v, %v", recordsOf(t, r.Batches), r.Aborted, err)
	}
}
