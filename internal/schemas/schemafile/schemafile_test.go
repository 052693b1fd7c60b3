package schemafile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestReadRefusesALargeFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "order.avsc")
	for size, fits := range map[int64]bool{maxBytes: true, maxBytes + 1: false} {
		if err := errors.Join(os.WriteFile(path, nil, 0o644), os.Truncate(path, size)); err != nil {
			t.Fatal(err)
		}
		if text, err := Read(path); (err == nil) != fits || fits && int64(len(text)) != size {
			t.Errorf("%d bytes: read %d, %v", size, len(text), err)
		}
	}
}
