package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/raftlog"
)

// TestCrashIsNoDamage is the other side of the tests of damage: what a power cut or a
// kill leaves is never called damaged, and is what was acknowledged, perhaps with the
// one change that was under way. Each seed lives several times on one disk, with a
// snapshot every few entries; most lives end at a random call of the file system, also
// in the middle of the next opening: by a power cut, a kill, or, once it is open, a disk
// that is full from there on.
func TestCrashIsNoDamage(t *testing.T) {
	t.Parallel()
	for seed := range testseed.Explore(testseed.Size(3, 20)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			crashLives(t, rand.New(rand.NewPCG(seed, 3)))
		})
	}
}

func crashLives(t *testing.T, rng *rand.Rand) {
	disk := vfstest.NewMem()
	may := []string{""} // the topics that there may be
	for life := byte(1); life <= 6; life++ {
		e := &end{how: []string{"power cut", "kill", "full disk"}[rng.IntN(3)], at: 1 + rng.Int64N(400), rng: rand.New(rand.NewPCG(rng.Uint64(), 4))}
		disk.Inject(func(op vfstest.Op, name string) error { return e.call(disk, op, name) })
		what := fmt.Sprintf("life %d, %s at call %d", life, e.how, e.at)
		may = crashLife(t, disk, life, rng, what, may, e)
		disk.Inject(nil)
		if next := e.left.Load(); next != nil {
			disk = next
		}
		r, err := raftlog.Verify(disk, metaDir)
		if err != nil || slices.ContainsFunc(r.Faults, func(f raftlog.Fault) bool { return f.Kind != raftlog.Unknown }) {
			t.Fatalf("after %s: %v %+v", what, err, r.Faults)
		}
	}
}

// end is how and when a life ends.
type end struct {
	how   string
	at    int64
	rng   *rand.Rand
	calls atomic.Int64
	came  atomic.Bool
	open  atomic.Bool
	left  atomic.Pointer[vfstest.Mem] // the disk of the next life, nil if it is the same
}

func (e *end) call(disk *vfstest.Mem, op vfstest.Op, name string) error {
	n := e.calls.Add(1)
	full := e.how == "full disk" && e.open.Load() && n >= e.at
	if full {
		e.came.Store(true)
	}
	if n == e.at && e.how != "full disk" {
		e.came.Store(true)
		switch e.how {
		case "power cut":
			e.left.Store(disk.CrashClone(e.rng))
		case "kill":
			e.left.Store(disk.KillClone())
		}
	}
	if full && (op == vfstest.OpCreate || op == vfstest.OpWrite || op == vfstest.OpWriteAt || op == vfstest.OpMkdirAll) {
		return &fs.PathError{Op: "write", Path: name, Err: syscall.ENOSPC}
	}
	return nil
}

// crashLife opens, checks, makes and deletes topics until the end, and closes. It
// returns what the next life may find.
func crashLife(t *testing.T, disk *vfstest.Mem, life byte, rng *rand.Rand, what string, may []string, e *end) []string {
	t.Helper()
	o := testOptions(disk)
	o.snapshotEvery = 5
	o.Source = rand.New(rand.NewPCG(rng.Uint64(), 5))
	m, err := Open(t.Context(), o)
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	e.open.Store(true)
	defer func() {
		if err := m.Close(); err != nil && !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("%s: %v", what, err)
		}
	}()
	now := topicNames(m.Image())
	if !slices.Contains(may, now) {
		t.Fatalf("%s: there is %q, not one of %q", what, now, may)
	}
	if e.came.Load() {
		return may // what it has found was perhaps not durable yet
	}
	may = []string{now}
	if _, err := m.RegisterBroker(t.Context(), testBroker(life)); err != nil && !e.came.Load() {
		t.Fatal(err)
	}
	for i := 0; i < 25 && !e.came.Load(); i++ {
		before := topicNames(m.Image())
		name := fmt.Sprintf("t%02d", rng.IntN(12))
		change := changeTopic(m, name, 1+rng.Int32N(3))
		switch {
		case change != nil && !e.came.Load():
			t.Fatal(change)
		case e.came.Load():
			may = []string{before, topicNames(m.Image()), toggled(before, name)}
		default:
			may = []string{topicNames(m.Image())}
		}
	}
	return may
}

// changeTopic makes a topic, or deletes it if it is there.
func changeTopic(m *Meta, name string, partitions int32) error {
	ctx := context.Background()
	if m.Image().TopicByName(name) != nil {
		_, err := m.DeleteTopics(ctx, meta.DeleteTopics{Topics: []meta.TopicRef{{Name: name}}})
		return err
	}
	rs, err := m.CreateTopics(ctx, meta.CreateTopics{Topics: []meta.NewTopic{{Name: name, Partitions: partitions, ReplicationFactor: -1}}})
	if err == nil {
		err = rs[0].Err
	}
	return err
}

func topicNames(im *meta.Image) string {
	var names []string
	for topic := range im.Topics() {
		if !topic.Internal {
			names = append(names, topic.Name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// toggled are names after a change of one.
func toggled(names, name string) string {
	list := strings.Fields(names)
	if i := slices.Index(list, name); i >= 0 {
		return strings.Join(slices.Delete(list, i, i+1), " ")
	}
	list = append(list, name)
	slices.Sort(list)
	return strings.Join(list, " ")
}

// TestCrashAtEveryCall cuts the power at every call of the file system in turn,
// keeping a random part of what was not synced, and finds everything that was
// acknowledged before, under its id.
func TestCrashAtEveryCall(t *testing.T) {
	t.Parallel()
	seed := testseed.Get(t)
	for cut := int64(1); ; cut += 1 + cut/int64(testseed.Size(5, 40)) {
		rng := rand.New(rand.NewPCG(seed, uint64(cut)))
		disk := vfstest.NewMem()
		var calls atomic.Int64
		var gone atomic.Bool // what is acknowledged from here on may be lost
		var left atomic.Pointer[vfstest.Mem]
		disk.Inject(func(vfstest.Op, string) error {
			if calls.Add(1) == cut {
				gone.Store(true)
				left.Store(disk.CrashClone(rng))
			}
			return nil
		})
		acked := liveUntil(t, disk, gone.Load)
		if left.Load() == nil {
			if cut < 50 {
				t.Fatalf("a life has %d calls only", calls.Load())
			}
			return
		}
		m, err := Open(context.Background(), testOptions(left.Load()))
		if err != nil {
			t.Fatalf("cut at call %d: %v", cut, err)
		}
		for name, id := range acked {
			if topic := m.Image().TopicByName(name); topic == nil || topic.ID != id {
				t.Fatalf("cut at call %d: topic %s with id %s is lost, there is %+v", cut, name, id, topic)
			}
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// liveUntil creates, deletes and re-creates topics until the power is gone, and
// returns those of which it knew before that they were there.
func liveUntil(t *testing.T, disk *vfstest.Mem, gone func() bool) map[string]meta.ID {
	ctx := context.Background()
	acked := map[string]meta.ID{}
	m, err := Open(ctx, testOptions(disk))
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	if _, err := m.RegisterBroker(ctx, testBroker(1)); err != nil {
		t.Fatal(err)
	}
	for i := 0; i < 20 && !gone(); i++ {
		name := fmt.Sprintf("t%d", i%3)
		if _, exists := acked[name]; exists {
			delete(acked, name) // from here on it may be gone
			rs, err := m.DeleteTopics(ctx, meta.DeleteTopics{Topics: []meta.TopicRef{{Name: name}}})
			if err != nil || rs[0].Err != nil {
				t.Fatal(err, rs)
			}
		}
		id := createTopic(t, m, name, 1).ID
		if !gone() {
			acked[name] = id
		}
	}
	return acked
}
