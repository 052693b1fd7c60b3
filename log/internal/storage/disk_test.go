package storage

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

func TestPartitionsDeleteQuarantine(t *testing.T) {
	m := vfstest.NewMem()
	n := openDisk(t, m)
	other := [16]byte{1}
	var want []TopicPartition
	for _, id := range []TopicPartition{{other, 0}, {topic, 0}, {topic, 2}, {topic, 10}} {
		l, err := n.OpenLog(id.TopicID, id.Partition, Config{})
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, plainBatch("x"))
		want = append(want, id)
	}
	check := func() {
		t.Helper()
		if got, err := n.Partitions(); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%v %v, want %v", got, err, want)
		}
	}
	check()
	if _, err := n.OpenLog(topic, 2, Config{}); err == nil || !strings.Contains(err.Error(), "open already") {
		t.Fatal(err)
	}
	for range 2 { // what is not there is no error
		if err := n.DeleteLog(topic, 2); err != nil {
			t.Fatal(err)
		}
	}
	want = slices.Delete(want, 2, 3)
	check()
	if err := n.DeleteLog(other, 0); err != nil {
		t.Fatal(err)
	}
	want = want[1:]
	check()
	if err := n.QuarantineLog(topic, 10, "a test"); err != nil {
		t.Fatal(err)
	}
	want = want[:1]
	check()
	kept, err := m.List("/data/quarantine")
	if err != nil || len(kept) != 1 || !strings.HasSuffix(kept[0], "-10") {
		t.Fatal(kept, err)
	}
	l, err := n.OpenLog(topic, 2, Config{}) // again, and empty
	if err != nil || l.LogEnd() != 0 {
		t.Fatal(err)
	}
}

func TestDeletedLogIsClosed(t *testing.T) {
	n := openDisk(t, vfstest.NewMem())
	l := openTestLog(t, n, Config{})
	mustAppend(t, l, plainBatch("x"))
	if err := n.DeleteLog(topic, 0); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Append(plainBatch("x"), AppendOptions{}); !errors.Is(err, ErrClosed) {
		t.Fatal(err)
	}
	if _, err := l.Read(0, 1, 1); !errors.Is(err, ErrClosed) {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestDeletionSurvivesCrashes cuts the power at every call of a deletion: after it
// the partition is there as a whole, or not at all, and after the deletion has
// returned it is gone.
func TestDeletionSurvivesCrashes(t *testing.T) {
	rng := randomSource(t)
	m := vfstest.NewMem()
	n := openDisk(t, m)
	l := openTestLog(t, n, Config{SegmentBytes: 200})
	for i := range 20 {
		mustAppend(t, l, plainBatch(fmt.Sprint(i)))
	}
	durable(t, l, 20)
	var clones []*vfstest.Mem
	m.Inject(func(op vfstest.Op, _ string) error {
		if op.Changes() {
			clones = append(clones, m.CrashClone(rng))
		}
		return nil
	})
	if err := n.DeleteLog(topic, 0); err != nil {
		t.Fatal(err)
	}
	clones = append(clones, m.CrashClone(rng))
	m.Inject(nil)
	for i, clone := range clones {
		n := openDisk(t, clone)
		there, err := n.Partitions()
		if err != nil {
			t.Fatal(err)
		}
		if len(there) > 0 && i == len(clones)-1 {
			t.Fatal("it is back")
		}
		if len(there) > 0 && openTestLog(t, n, Config{}).LogEnd() != 20 {
			t.Fatal("half of it is there")
		}
		names, err := clone.List("/data/topics")
		if err != nil || len(names) > len(there) {
			t.Fatalf("left over: %v %v", names, err)
		}
	}
}

// TestKilledWhileOpening kills the process at every call of its first start, starts
// again, and cuts the power: directories and files that the first one made and did
// not sync must be synced by the second, which finds them there.
func TestKilledWhileOpening(t *testing.T) {
	rng := randomSource(t)
	for calls := 1; ; calls++ {
		m := vfstest.NewMem()
		first := &process{FS: m, left: calls}
		n, err := tryDisk(first)
		if err == nil {
			var l *Log
			if l, err = n.OpenLog(topic, 0, Config{}); err == nil {
				var ticket Ticket
				if ticket, err = l.Append(plainBatch("first"), AppendOptions{LeaderEpoch: 1}); err == nil {
					err = l.WaitDurable(t.Context(), ticket.LastOffset+1)
				}
			}
		}
		first.kill()
		second := openDisk(t, m)
		l := openTestLog(t, second, Config{})
		ticket, aerr := l.Append(plainBatch("second"), AppendOptions{LeaderEpoch: 2})
		if aerr != nil {
			t.Fatal(aerr)
		}
		durable(t, l, ticket.LastOffset+1)
		for range 4 {
			third, terr := tryDisk(m.CrashClone(rng))
			if terr != nil {
				t.Fatalf("killed at call %d: %v", calls, terr)
			}
			if third.Identity().DirectoryID != second.Identity().DirectoryID {
				t.Fatalf("killed at call %d: another directory id", calls)
			}
			if l := openTestLog(t, third, Config{}); l.LogEnd() != ticket.LastOffset+1 || l.LeaderEpoch() != 2 {
				t.Fatalf("killed at call %d: ends at %d, %d was acknowledged", calls, l.LogEnd(), ticket.LastOffset+1)
			}
			if err := third.Close(1); err != nil {
				t.Fatal(err)
			}
		}
		if err == nil {
			return // it lived to the end
		}
	}
}

func TestCloseTwice(t *testing.T) {
	n := openDisk(t, vfstest.NewMem())
	openTestLog(t, n, Config{})
	for range 2 {
		if err := n.Close(1); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := n.OpenLog(topic, 0, Config{}); !errors.Is(err, ErrClosed) {
		t.Fatal(err)
	}
}

// TestCloseUnused: a caller that opens a directory and no log of it leaves the mark as it was.
func TestCloseUnused(t *testing.T) {
	m := vfstest.NewMem()
	n := openDisk(t, m)
	durable(t, openTestLog(t, n, Config{}), 0)
	killed := m.KillClone()
	if err := n.Close(7); err != nil {
		t.Fatal(err)
	}
	for name, disk := range map[string]*vfstest.Mem{"killed": killed, "closed": m} {
		for range 2 {
			d := openDisk(t, disk)
			if epoch, clean := d.CleanShutdown(); clean != (name == "closed") || clean && epoch != 7 {
				t.Errorf("%s: clean %v in epoch %d", name, clean, epoch)
			}
			if err := d.CloseUnused(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestStraysGoToQuarantine: somebody keeps a copy of a partition beside it, and
// something else among the topics. Both were passed over in silence, and the copy
// would have gone with its topic.
func TestStraysGoToQuarantine(t *testing.T) {
	m := written(t, 3)
	root := "/data/" + topicsDir + "/"
	id := strings.Split(strings.TrimPrefix(testDir, root), "/")[0]
	for _, dir := range []string{root + id + "/0.backup", root + "old.deleted/0.deleted", root + "empty"} {
		if err := vfs.MkdirAll(m, dir); err != nil {
			t.Fatal(err)
		}
	}
	for _, file := range []string{root + id + "/0.backup/data", root + "old.deleted/0.deleted/data", root + id + "/7", root + "notes"} {
		if err := vfs.WriteFile(m, file, []byte("precious")); err != nil {
			t.Fatal(err)
		}
	}
	n := openDisk(t, m)
	l := openTestLog(t, n, Config{})
	if got := values(t, l, 0, 3); len(got) != 3 {
		t.Fatal(got)
	}
	for _, name := range []string{"stray-" + id + "-0.backup/data", "stray-old.deleted/0.deleted/data", "stray-" + id + "-7", "stray-notes"} {
		if b, err := vfs.ReadFile(m, "/data/"+quarantineDir+"/"+name, 100); err != nil || string(b) != "precious" {
			t.Fatalf("%s: %q %v", name, b, err)
		}
	}
	if names, err := m.List(root); err != nil || len(names) != 1 {
		t.Fatal(names, err)
	}
	if names, err := m.List(root + id); err != nil || len(names) != 1 {
		t.Fatal(names, err)
	}
	if got := strings.Count(n.logs.String(), "moved to quarantine"); got != 5 {
		t.Fatalf("%d reports\n%s", got, n.logs)
	}
}

// TestRefusals opens directories that are not for this process. Each is refused in
// one sentence, and left as it is.
func TestRefusals(t *testing.T) {
	put := func(name, text string) func(*testing.T, vfs.FS) {
		return func(t *testing.T, fsys vfs.FS) {
			if err := vfs.WriteFile(fsys, "/data/"+name, []byte(text)); err != nil {
				t.Fatal(err)
			}
		}
	}
	newer := segment.AppendFrame(nil, segment.KindNode, make([]byte, 60))
	newer[13] = 2
	for name, c := range map[string]struct {
		change  func(*testing.T, vfs.FS)
		options func(*Options)
		say     string
	}{
		"another cluster": {nil, func(o *Options) { o.ClusterID = topic }, "belongs to cluster"},
		"another node":    {nil, func(o *Options) { o.NodeID = 5 }, "belongs to node 1, not 5"},
		"unknown entry":   {put("notes.txt", "x"), nil, `holds "notes.txt"`},
		"a newer format":  {put("node", string(newer)), nil, "newer version"},
		"a damaged node":  {put("node", "rubbish"), nil, "damaged"},
		"a journal":       {put("journal/1", "x"), nil, "journal"},
		"no node file": {func(t *testing.T, fsys vfs.FS) {
			if err := fsys.Remove("/data/node"); err != nil {
				t.Fatal(err)
			}
		}, nil, `no file "node"`},
		"held": {func(t *testing.T, fsys vfs.FS) {
			if _, err := fsys.Lock("/data/LOCK"); err != nil {
				t.Fatal(err)
			}
		}, nil, "in use by another process"},
	} {
		t.Run(name, func(t *testing.T) {
			m := vfstest.NewMem()
			n, err := tryDisk(m)
			if err != nil {
				t.Fatal(err)
			}
			mustAppend(t, openTestLog(t, n, Config{}), plainBatch("x"))
			if err := n.Close(1); err != nil {
				t.Fatal(err)
			}
			if c.change != nil {
				c.change(t, m)
			}
			before := tree(t, m, "/data")
			options := func(o *Options) {
				if c.options != nil {
					c.options(o)
				}
			}
			_, err = tryDisk(m, options)
			if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), c.say) || strings.Contains(err.Error(), "\n") {
				t.Fatalf("%v", err)
			}
			if after := tree(t, m, "/data"); after != before {
				t.Fatalf("before\n%s\nafter\n%s", before, after)
			}
		})
	}
}

// tree lists all files with their contents' sizes.
func tree(t *testing.T, fsys vfs.FS, dir string) string {
	t.Helper()
	var out bytes.Buffer
	names, err := fsys.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		info, err := fsys.Stat(dir + "/" + name)
		if err != nil {
			t.Fatal(err)
		}
		if info.IsDir() {
			out.WriteString(tree(t, fsys, dir+"/"+name))
			continue
		}
		b, err := vfs.ReadFile(fsys, dir+"/"+name, 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		out.WriteString(dir + "/" + name + " " + string(b) + "\n")
	}
	return out.String()
}

func TestForeignDirectoryIsRefused(t *testing.T) {
	m := vfstest.NewMem()
	if err := vfs.MkdirAll(m, "/data/photos"); err != nil {
		t.Fatal(err)
	}
	if _, err := tryDisk(m); !errors.Is(err, ErrRefused) {
		t.Fatal(err)
	}
	if _, err := m.Stat("/data/node"); err == nil {
		t.Fatal("a node file was put there")
	}
}

func TestIdentityIsKept(t *testing.T) {
	m := vfstest.NewMem()
	n := openDisk(t, m, func(o *Options) { o.NodeID = 3; o.Entries = []string{"metadata"} })
	first := n.Identity()
	if !first.New || first.NodeID != 3 || first.ClusterID == [16]byte{} || first.DirectoryID == [16]byte{} {
		t.Fatalf("%+v", first)
	}
	if err := vfs.MkdirAll(m, "/data/metadata"); err != nil {
		t.Fatal(err)
	}
	if err := n.Close(-1); err != nil {
		t.Fatal(err)
	}
	again := openDisk(t, m, func(o *Options) { o.ClusterID = first.ClusterID; o.Entries = []string{"metadata"} }).Identity()
	first.New = false
	if again != first {
		t.Fatalf("%+v, then %+v", first, again)
	}
}

func TestUncleanShutdownIsSeen(t *testing.T) {
	m := vfstest.NewMem()
	openDisk(t, m)
	after := openDisk(t, m.CrashClone(randomSource(t)))
	if _, clean := after.CleanShutdown(); clean {
		t.Fatal("a crash counts as clean")
	}
}

func TestOptionsReportEveryFault(t *testing.T) {
	_, err := Open(Options{NodeID: -1, Policy: 9})
	for _, want := range []string{"file system", "data directory", "node id -1", "policy(9)"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not in %v", want, err)
		}
	}
}
