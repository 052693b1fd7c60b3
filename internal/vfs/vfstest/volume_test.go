package vfstest

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/vfs"
)

func TestTotal(t *testing.T) {
	dir := t.TempDir()
	total, err := vfs.Total(vfs.OS(), dir)
	if err != nil {
		t.Fatal(err)
	}
	free, err := vfs.OS().Free(dir)
	if err != nil || free > total || total == 0 {
		t.Fatalf("%d bytes of %d are free, %v", free, total, err)
	}
	if _, err := vfs.Total(vfs.OS(), dir+"/nowhere"); err == nil {
		t.Error("a directory that is not there has a size")
	}
	if _, err := vfs.Total(NewMem(), "dir"); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("memory: %v", err)
	}
}
