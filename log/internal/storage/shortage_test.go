package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// fewFiles is a simulated disk in a process that can have only so many files open.
type fewFiles struct {
	*vfstest.Mem
	limit int64
	open  atomic.Int64
	most  atomic.Int64
}

// countedFile gives its place back when it is closed.
type countedFile struct {
	vfs.File
	once sync.Once
	from *fewFiles
}

func (f *countedFile) Close() error {
	f.once.Do(func() { f.from.open.Add(-1) })
	return f.File.Close()
}

func (f *fewFiles) take() error {
	if n := f.open.Add(1); n > f.limit {
		f.open.Add(-1)
		return &fs.PathError{Op: "open", Path: "/data", Err: syscall.EMFILE}
	} else if n > f.most.Load() {
		f.most.Store(n)
	}
	return nil
}

func (f *fewFiles) file(open func(string) (vfs.File, error), name string) (vfs.File, error) {
	if err := f.take(); err != nil {
		return nil, err
	}
	file, err := open(name)
	if err != nil {
		f.open.Add(-1)
		return nil, err
	}
	return &countedFile{File: file, from: f}, nil
}

func (f *fewFiles) Create(name string) (vfs.File, error)     { return f.file(f.Mem.Create, name) }
func (f *fewFiles) Open(name string) (vfs.File, error)       { return f.file(f.Mem.Open, name) }
func (f *fewFiles) OpenAppend(name string) (vfs.File, error) { return f.file(f.Mem.OpenAppend, name) }
func (f *fewFiles) OpenWrite(name string) (vfs.File, error)  { return f.file(f.Mem.OpenWrite, name) }

func (f *fewFiles) SyncDir(dir string) error {
	if err := f.take(); err != nil {
		return err
	}
	defer f.open.Add(-1)
	return f.Mem.SyncDir(dir)
}

// TestManyPartitionsInFewFiles: 1500 partitions that were written to under ulimit -n 1024
// ended the node, since EMFILE counted as a failed disk. All of them can be written to and
// read with far fewer files than there are partitions, and nothing is lost of it.
func TestManyPartitionsInFewFiles(t *testing.T) {
	const partitions, rounds = 120, 3
	for _, policy := range []SyncPolicy{Always, Interval} {
		t.Run(policy.String(), func(t *testing.T) {
			disk := &fewFiles{Mem: vfstest.NewMem(), limit: 40}
			n := openDisk(t, disk, func(o *Options) { o.Policy, o.JournalFileBytes = policy, 1<<20 })
			logs := make([]*Log, partitions)
			for p := range logs {
				l, err := n.OpenLog(topic, int32(p), Config{SegmentBytes: 300})
				if err != nil {
					t.Fatal(err)
				}
				logs[p] = l
			}
			for round := range rounds {
				for p, l := range logs {
					appendAsClients(t, l, plainBatch(fmt.Sprint(p, " ", round), strings.Repeat("x", 150)))
				}
				for p, l := range logs {
					durable(t, l, l.LogEnd())
					var got []string
					asClients(t, func() (err error) { got, err = readValues(l, 0, l.LogEnd(), 500); return err })
					if len(got) != 2*(round+1) {
						t.Fatalf("partition %d has %q", p, got)
					}
				}
			}
			if n.Err() != nil || len(n.fatal) > 0 || disk.most.Load() < disk.limit {
				t.Fatalf("failed of %v, at most %d files were open", n.Err(), disk.most.Load())
			}
			for _, l := range logs {
				if err := l.syncForTest(t); err != nil {
					t.Fatal(err)
				}
			}
			after := openDisk(t, disk.CrashClone(rand.New(rand.NewPCG(1, 1))))
			for p := range logs {
				l, err := after.ReopenLog(topic, int32(p), Config{})
				if err != nil {
					t.Fatal(err)
				}
				if got := values(t, l, 0, 2*rounds); len(got) != 2*rounds {
					t.Fatalf("partition %d has %q after a power cut", p, got)
				}
			}
		})
	}
}

// A directory sync gets a descriptor even if unsynced segments hold them all.
func TestDirectorySyncClosesADirtySegment(t *testing.T) {
	disk := &fewFiles{Mem: vfstest.NewMem(), limit: 40}
	n := openDisk(t, disk, func(o *Options) { o.Policy, o.SyncInterval = Interval, time.Hour })
	l, err := n.OpenLog(topic, 0, Config{})
	if err != nil {
		t.Fatal(err)
	}
	appendAsClients(t, l, plainBatch("a"))
	others := disk.limit - disk.open.Load()
	disk.open.Add(others)
	defer disk.open.Add(-others)
	synced := make(chan error, 1)
	go func() { synced <- n.o.FS.SyncDir(l.dir.path) }()
	if err := l.commit.wait(testwait.Context(t), 1, true); err != nil {
		t.Fatal(err)
	}
	if err := <-synced; err != nil {
		t.Fatal(err)
	}
	after, err := openDisk(t, disk.CrashClone(rand.New(rand.NewPCG(1, 1)))).ReopenLog(topic, 0, Config{})
	if err != nil {
		t.Fatal(err)
	}
	if got := values(t, after, 0, 1); len(got) != 1 {
		t.Fatalf("%q is left after a power cut", got)
	}
}

// Writes hung for good when descriptors ran out during a commit round: it waited for one to
// sync a directory, and had locked every log whose file could have been closed for it.
func TestDirectorySyncWhileAllLogsAreLocked(t *testing.T) {
	disk := &fewFiles{Mem: vfstest.NewMem(), limit: 40}
	n := openDisk(t, disk)
	l := openTestLog(t, n, Config{})
	durable(t, l, mustAppend(t, l, plainBatch("a")).LastOffset+1)
	l.lockAll()
	defer l.unlockAll()
	others := disk.limit - disk.open.Load()
	disk.open.Add(others)
	defer disk.open.Add(-others)
	for range 2 { // the spare descriptor is taken back
		synced := make(chan error, 1)
		go func() { synced <- n.o.FS.SyncDir(l.dir.path) }()
		noError(t, testwait.Receive(t, "the sync to get a descriptor", synced))
		if open := disk.open.Load(); open < disk.limit {
			t.Fatalf("%d of %d files are open", open, disk.limit)
		}
	}
}

func appendAsClients(t *testing.T, l *Log, batch []byte) {
	t.Helper()
	asClients(t, func() error { _, err := l.Append(batch, AppendOptions{}); return err })
}

// asClients makes a call, again if the process is short of files just then, as clients do
// when they are told.
func asClients(t *testing.T, call func() error) {
	t.Helper()
	for range 100 {
		err := call()
		if err == nil {
			return
		} else if !errors.Is(err, ErrShortage) {
			t.Fatal(err)
		}
		time.Sleep(reclaimPause)
	}
	t.Fatal("the shortage does not pass")
}

// syncForTest waits until all of the log is in its synced segments.
func (l *Log) syncForTest(t *testing.T) error {
	l.commit.wantSync()
	return l.commit.wait(t.Context(), l.LogEnd(), true)
}

// TestWritersAreBounded: more partitions than may be open for appending are written to in
// turn, with a bounded number of files.
func TestWritersAreBounded(t *testing.T) {
	n := openDisk(t, vfstest.NewMem(), func(o *Options) { o.MaxOpenWriters = 8 })
	for range 3 {
		for p := range int32(50) {
			n.mu.Lock()
			l := n.Disk.logs[TopicPartition{topic, p}]
			n.mu.Unlock()
			if l == nil {
				var err error
				if l, err = n.OpenLog(topic, p, Config{}); err != nil {
					t.Fatal(err)
				}
			}
			durable(t, l, mustAppend(t, l, plainBatch("x")).LastOffset+1) // then nobody is at the file
			if open := n.writers.count(); open > 8 {
				t.Fatalf("%d files are open for appending", open)
			}
		}
	}
}

// TestShortagesPass: a call that fails for lack of something that has nothing to do with
// the disk is refused, nothing of it is kept, and the next one succeeds. The operator is
// told once.
func TestShortagesPass(t *testing.T) {
	for _, c := range []struct {
		name  string
		op    vfstest.Op
		cause error
	}{
		{"open", vfstest.OpOpenAppend, syscall.EMFILE},
		{"open, in the whole system", vfstest.OpOpenAppend, syscall.ENFILE},
		{"begin a segment", vfstest.OpCreate, syscall.EMFILE},
		{"write without memory", vfstest.OpWrite, syscall.ENOMEM},
		{"write a part", vfstest.OpWrite, &vfstest.PartialWrite{N: 20, Err: syscall.EFBIG}},
	} {
		runInFakeTime(t, c.name, func(t *testing.T) {
			m := vfstest.NewMem()
			n := openDisk(t, m)
			l := openTestLog(t, n, Config{SegmentBytes: 200})
			short := func(on bool) {
				m.Inject(func(op vfstest.Op, name string) error {
					if on && op == c.op && strings.HasSuffix(name, segment.LogSuffix) {
						return c.cause
					}
					return nil
				})
			}
			if c.op != vfstest.OpOpenAppend { // which is the first append's
				durable(t, l, mustAppend(t, l, plainBatch("first", strings.Repeat("x", 150))).LastOffset+1)
			}
			end := l.LogEnd()
			short(true)
			for range 3 {
				if _, err := l.Append(plainBatch("no"), AppendOptions{}); !errors.Is(err, ErrShortage) {
					t.Fatal(err)
				}
			}
			short(false)
			durable(t, l, mustAppend(t, l, plainBatch("yes")).LastOffset+1)
			if got := values(t, l, end, end+1); fmt.Sprint(got) != fmt.Sprintf("[%d=yes]", end) || n.Err() != nil {
				t.Fatal(got, n.Err())
			}
			if lines := strings.Count(n.logs.String(), "lacks open files or memory"); lines != 1 {
				t.Fatalf("%d lines about it\n%s", lines, n.logs)
			}
			if err := n.Close(1); err != nil {
				t.Fatal(err)
			}
			if got := values(t, openTestLog(t, openDisk(t, m), Config{}), end, end+1); len(got) != 1 {
				t.Fatal(got)
			}
		})
	}
}

// TestAShortageExcusesNoSync: after a sync that failed nobody knows what the disk holds,
// whatever the reason.
func TestAShortageExcusesNoSync(t *testing.T) {
	m := vfstest.NewMem()
	n := openDisk(t, m)
	l := openTestLog(t, n, Config{})
	m.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpSyncData && strings.HasSuffix(name, segment.LogSuffix) {
			return syscall.ENOMEM
		}
		return nil
	})
	ticket := mustAppend(t, l, plainBatch("x"))
	if err := l.WaitDurable(t.Context(), ticket.LastOffset+1); !errors.Is(err, ErrFailed) {
		t.Fatal(err)
	}
	<-n.fatal
}

// TestCompactionIsTriedAgain: a partition whose records could not be read once was left
// alone until the next start, and grew.
func TestCompactionIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := vfstest.NewMem()
		n := openDisk(t, m)
		l := openTestLog(t, n, Config{Compact: true})
		writeKeys(t, l, 10, "old")
		writeKeys(t, l, 10, "new")
		l.LastStable(l.LogEnd())
		m.Inject(func(op vfstest.Op, name string) error {
			if op == vfstest.OpReadAt && strings.HasSuffix(name, segment.LogSuffix) {
				return syscall.EIO
			}
			return nil
		})
		time.Sleep(30 * time.Second)
		synctest.Wait()
		if s := n.Stats(); s.CleanFailing != 1 || !strings.Contains(n.logs.String(), "cannot compact") {
			t.Fatalf("%+v\n%s", s, n.logs)
		}
		m.Inject(nil)
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		if got := strings.Count(contents(t, l), "="); got != 10 || n.Stats().CleanFailing != 0 {
			t.Fatalf("%d records are left, want 10\n%s", got, n.logs)
		}
	})
}

// TestASmallVolumeIsToldAtTheStart: a volume on which no client can ever write says so
// before the first one comes, and does not advise to delete things.
func TestASmallVolumeIsToldAtTheStart(t *testing.T) {
	m := vfstest.NewMem()
	m.Limit(50_000)
	n := openDisk(t, m, func(o *Options) { o.MinFreeBytes = 100_000 })
	if out := n.logs.String(); strings.Count(out, "level=ERROR") != 1 || !strings.Contains(out, "clients cannot write") && !strings.Contains(out, "disk is full") {
		t.Fatalf("it says %q", out)
	}
}

func runInFakeTime(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}
