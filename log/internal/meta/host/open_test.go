package host

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
	"github.com/millrace/millrace/log/internal/meta/raftlog"
)

// TestUnknownEntryStopsTheNode lets a newer program write a record that this one
// does not know, and opens the directory with this one.
func TestUnknownEntryStopsTheNode(t *testing.T) {
	disk := vfstest.NewMem()
	m := openTest(t, disk)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	log, err := raftlog.Open(disk, metaDir, false, quiet)
	if err != nil {
		t.Fatal(err)
	}
	member, err := quorum.NewMember(quorum.MemberOptions{RaftID: testID(2).RaftID(), Store: log, Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	if err := member.Campaign(); err != nil {
		t.Fatal(err)
	}
	if _, err := member.Advance(); err != nil {
		t.Fatal(err)
	}
	if err := member.Propose(core.Propose{Token: 1<<32 | 1, Records: [][]byte{{200, 1, 1, 0}}}); err != nil {
		t.Fatal(err)
	}
	if _, err := member.Advance(); !errors.Is(err, meta.ErrUnknownRecord) {
		t.Fatalf("the member that wrote it: %v", err)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(context.Background(), testOptions(disk)); !errors.Is(err, meta.ErrUnknownRecord) || !strings.Contains(err.Error(), "newer millrace") {
		t.Errorf("opened by an older program: %v", err)
	}
}

func TestOpenRefusesForeignMetadata(t *testing.T) {
	disk := vfstest.NewMem()
	if err := openTest(t, disk).Close(); err != nil {
		t.Fatal(err)
	}
	other := testOptions(disk)
	other.ClusterID = testID(9)
	if _, err := Open(context.Background(), other); err == nil || !strings.Contains(err.Error(), "belongs to cluster") {
		t.Errorf("another cluster: %v", err)
	}
	other = testOptions(disk)
	other.Directory = testID(9)
	if _, err := Open(context.Background(), other); err == nil || !strings.Contains(err.Error(), "copied from another node") {
		t.Errorf("another directory: %v", err)
	}
	other = testOptions(disk)
	other.ClusterID = meta.ID{}
	if _, err := Open(context.Background(), other); err == nil {
		t.Error("opened without a cluster id")
	}
	openTest(t, disk)
}

// TestFailedSyncIsFatal lets a sync of the raft log fail: Pebble's Commit says
// nothing of it, so what is asked must not be told that it happened.
func TestFailedSyncIsFatal(t *testing.T) {
	disk := vfstest.NewMem()
	fatal := make(chan error, 10)
	o := testOptions(disk)
	o.Fatal = func(err error) { fatal <- err }
	m, err := Open(context.Background(), o)
	if err != nil {
		t.Fatal(err)
	}
	register(t, m, 1)
	disk.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpSyncData && strings.HasSuffix(path.Base(name), ".log") {
			return &fs.PathError{Op: "sync", Path: name, Err: syscall.EIO}
		}
		return nil
	})
	if _, err := m.CreateTopics(context.Background(), meta.CreateTopics{Topics: []meta.NewTopic{{Name: "a", Partitions: -1, ReplicationFactor: -1}}}); err == nil {
		t.Error("acknowledged after a failed sync")
	}
	if err := <-fatal; !errors.Is(err, syscall.EIO) {
		t.Errorf("fatal: %v", err)
	}
	if _, err := m.CreateTopics(context.Background(), meta.CreateTopics{Topics: []meta.NewTopic{{Name: "b", Partitions: -1, ReplicationFactor: -1}}}); err == nil {
		t.Error("acknowledged after the failure")
	}
	disk.Inject(nil)
	m.Close()
	if len(fatal) != 0 {
		t.Error("fatal was called twice")
	}
}

// TestLostMetadataIsNotBegunAnew: the whole directory is gone, and the topics are not.
// A node that began new metadata refused to continue once; at the start after that it
// took all topics for strays.
func TestLostMetadataIsNotBegunAnew(t *testing.T) {
	disk := vfstest.NewMem()
	o := testOptions(disk)
	o.Used = true
	for range 2 {
		if _, err := Open(context.Background(), o); !errors.Is(err, meta.ErrCorrupt) || !strings.Contains(err.Error(), "partitions") {
			t.Fatal(err)
		}
	}
	if _, err := disk.Stat(metaDir); !errors.Is(err, fs.ErrNotExist) {
		t.Error("metadata was begun")
	}
}
