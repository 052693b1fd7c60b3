package statestore

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// The directory of a state of one key grew with every checkpoint, for as long as its worker ran.
func TestManifestIsReplaced(t *testing.T) {
	const dir = "/state/" + databaseDir
	fsys := vfstest.NewMem()
	s := openStore(t, fsys)
	key := make([]byte, manifestBytes/64) // the manifest has each file's first and last key
	for range 200 {
		db := database(s)
		if err := errors.Join(db.Set(key, nil, pebble.NoSync), db.Flush(), db.Compact(t.Context(), nil, []byte{1}, false)); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	names, err := fsys.List(dir)
	size := 0
	for _, name := range names {
		if strings.HasPrefix(name, "MANIFEST") {
			content, failed := vfs.ReadFile(fsys, dir+"/"+name, 1<<30)
			size, err = size+len(content), errors.Join(err, failed)
		}
	}
	if err != nil || size == 0 || size > 3*manifestBytes {
		t.Errorf("the manifests have %d bytes: %v", size, err)
	}
}
