package statestore

import (
	"errors"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/pebblefs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// slowTables is a disk that creates no table until ready is closed.
type slowTables struct {
	vfs.FS
	ready chan struct{}
}

func (s slowTables) Create(name string) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		<-s.ready
	}
	return s.FS.Create(name)
}

// leaveCompactionDue makes a store in /state whose level 0 has so many tables that overlap in each of some partitions.
func leaveCompactionDue(t *testing.T, fsys vfs.FS, partitions, tables int) {
	t.Helper()
	s, err := Open(Options{FS: fsys, Dir: "/state", Identity: testIdentity})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	db, err := pebble.Open("/state/"+databaseDir, &pebble.Options{
		FS: pebblefs.New(fsys), Logger: s.health, DisableWAL: true, DisableAutomaticCompactions: true, L0StopWritesThreshold: 2 * tables,
	})
	if err != nil {
		t.Fatal(err)
	}
	for p := range int32(partitions - 1) { // a compaction does not reach across a table of the last level
		between := append(appendPartition(nil, p), 1)
		err = errors.Join(err, db.Set(between, nil, pebble.NoSync), db.Compact(t.Context(), between, After(between), false))
	}
	for i := range partitions * tables {
		err = errors.Join(err, db.Set(appendPartition(nil, int32(i%partitions)), []byte{byte(i)}, pebble.NoSync), db.Flush())
	}
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestOpenDoesNotWaitForACompaction(t *testing.T) {
	const tables = 40
	disk := slowTables{vfstest.NewMem(), make(chan struct{})}
	leaveCompactionDue(t, disk.FS, 1, tables)

	giveUp := time.AfterFunc(testwait.Limit, func() { close(disk.ready) }) // instead of hanging
	s, err := Open(Options{FS: disk, Dir: "/state", Identity: testIdentity})
	if err != nil {
		t.Fatal(err)
	}
	if !giveUp.Stop() {
		t.Fatal("Open has waited until a table could be written")
	}
	if m := database(s).Metrics(); m.Compact.NumInProgress != 1 || m.Levels[0].TablesCount != tables {
		t.Errorf("%d compactions run on %d tables, want 1 on %d", m.Compact.NumInProgress, m.Levels[0].TablesCount, tables)
	}
	close(disk.ready)
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

func TestCompactionsFollowTheProcessors(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for processors, want := range map[int]int64{1: 1, 7: 1, 8: 2, 12: 3} {
		disk := slowTables{vfstest.NewMem(), make(chan struct{})}
		leaveCompactionDue(t, disk.FS, 4, 10)
		runtime.GOMAXPROCS(processors)
		s, err := Open(Options{FS: disk, Dir: "/state", Identity: testIdentity})
		must(t, err)
		if got := database(s).Metrics().Compact.NumInProgress; got != want {
			t.Errorf("%d compactions run on %d processors, want %d", got, processors, want)
		}
		close(disk.ready)
		must(t, s.Close())
	}
}
