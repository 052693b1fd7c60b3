package raftlog

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta/quorum"
)

// TestMetadataWaitsForAFile: Pebble panics, and with it the node, if there is no file left
// when its write-ahead log is full.
func TestMetadataWaitsForAFile(t *testing.T) {
	m := vfstest.NewMem()
	l, err := Open(m, "metadata", false, quiet)
	if err != nil {
		t.Fatal(err)
	}
	var refused atomic.Int64
	m.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpCreate && refused.Add(1)%3 != 0 {
			return fmt.Errorf("create %s: %w", name, syscall.EMFILE)
		}
		return nil
	})
	const entries = 12
	term := uint64(1)
	for i := range uint64(entries) { // twice what the write-ahead log takes
		index := i + 1
		e := &raftpb.Entry{Index: &index, Term: &term, Data: bytes.Repeat([]byte{byte(i)}, 700<<10)}
		if err := l.Save(quorum.Write{Entries: []*raftpb.Entry{e}, Sync: true}); err != nil {
			t.Fatal(err)
		}
	}
	if refused.Load() < 2 || l.Err() != nil {
		t.Fatalf("%d files were made, failed of %v", refused.Load(), l.Err())
	}
	m.Inject(nil)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}
