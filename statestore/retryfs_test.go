package statestore

import (
	"log/slog"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// shortFS lacks descriptors for some calls.
type shortFS struct {
	vfs.FS
	failures int
}

func (s *shortFS) Create(name string) (vfs.File, error) {
	if s.failures > 0 {
		s.failures--
		return nil, syscall.EMFILE
	}
	return s.FS.Create(name)
}

// A moment without descriptors ended the run, with the advice to repair the disk.
func TestALackOfDescriptorsOnlyDelaysAnOpenStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &retryFS{FS: &shortFS{vfstest.NewMem(), 5}, logger: slog.New(slog.DiscardHandler)}
		if _, err := r.Create("a"); !vfs.OutOfFiles(err) {
			t.Errorf("a store that closes got %v", err)
		}
		r.waits.Store(true)
		if _, err := r.Create("a"); err != nil {
			t.Error(err)
		}
	})
}
