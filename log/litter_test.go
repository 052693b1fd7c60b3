package log

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/vfs"
)

// After a user had browsed the data directory in Finder, the node refused it, or asked for a
// newer version.
func TestFilesOfFileManagersAreIgnored(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	browse := func() {
		t.Helper()
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			for _, name := range []string{".DS_Store", "._00000000000000000000.log", "Thumbs.db", "Desktop.ini", ".directory"} {
				if err == nil && d.IsDir() {
					err = os.WriteFile(filepath.Join(path, name), []byte("Bud1"), 0o600)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	inDir := func(o *Options) { o.DataDir = dir }

	browse()
	n := openNode(t, vfs.OS(), inDir)
	cl := client(t, serve(t, n))
	if _, err := kadm.NewClient(cl).CreateTopic(within(t), 1, 1, nil, "a"); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(within(t), &kgo.Record{Topic: "a", Value: []byte("kept")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	closeNode(t, n)
	if err := os.Mkdir(filepath.Join(dir, "topics", "00000000-0000-4000-8000-000000000000"), 0o700); err != nil { // its partitions have moved away
		t.Fatal(err)
	}

	browse()
	n = openNode(t, vfs.OS(), inDir)
	expectReleased(t, serve(t, n), "a", 0, []string{"0=kept"})
	closeNode(t, n)
	if r, err := Verify(within(t), dir); err != nil || len(r.Findings) > 0 {
		t.Errorf("Verify: %+v, %v", r.Findings, err)
	}
}
