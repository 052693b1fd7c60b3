package statestore

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/millrace/millrace/internal/testwait"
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

// leaveCompactionDue makes a store in /state whose level 0 has so many tables that overlap.
func leaveCompactionDue(t *testing.T, fsys vfs.FS, tables int) {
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
	for i := range tables {
		err = errors.Join(err, db.Set(appendPartition(nil, 0), []byte{byte(i)}, pebble.NoSync), db.Flush())
	}
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestOpenDoesNotWaitForACompaction(t *testing.T) {
	const tables = 40
	disk := slowTables{vfstest.NewMem(), make(chan struct{})}
	leaveCompactionDue(t, disk.FS, tables)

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
