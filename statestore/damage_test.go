package statestore

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestDamagedCheckpoint: a few wrong bytes in what is only a cache stopped the pipeline with
// Pebble's stack traces.
func TestDamagedCheckpoint(t *testing.T) {
	overwrite := func(name string) error {
		b, err := os.ReadFile(name)
		copy(b[8:], "XXXX")
		return errors.Join(err, os.WriteFile(name, b, 0o600))
	}
	for name, test := range map[string]struct {
		files  string
		damage func(name string) error
	}{
		"table":     {"*.sst", overwrite},
		"truncated": {"*.sst", func(name string) error { return os.Truncate(name, 20) }},
		"missing":   {"*.sst", os.Remove},
		"manifest":  {"MANIFEST-*", overwrite},
	} {
		t.Run(name, func(t *testing.T) {
			var warned bytes.Buffer
			o := Options{Dir: t.TempDir(), Identity: testIdentity, Logger: slog.New(slog.NewTextHandler(&warned, nil))}
			log := &changelog{records: map[int32][]logRecord{}}
			for run := range byte(3) {
				s, err := Open(o)
				if err != nil {
					t.Fatal(err)
				}
				task := restoreTask(t, s, []int32{0}, log)
				if keys := task.Stats().Keys; keys != int64(run) {
					t.Errorf("run %d finds %d keys", run, keys)
				}
				err = task.View("op").Put(0, 0, []byte{run}, []byte("value"))
				appendChanges(t, task, log)
				if err := errors.Join(err, task.Checkpoint(log.positions(1)), s.Flush(), s.Close()); err != nil {
					t.Fatal(err)
				}
				files, _ := filepath.Glob(filepath.Join(o.Dir, databaseDir, test.files))
				for _, file := range files {
					if run == 0 && test.damage(file) != nil {
						t.Fatal("cannot damage ", file)
					}
				}
			}
			if text := warned.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "restoring the state from the changelog") {
				t.Errorf("it says:\n%s", text)
			}
		})
	}
}

// TestClusterGainsTopicIDs: after an upgrade of the cluster the directory was "not this pipeline's".
func TestClusterGainsTopicIDs(t *testing.T) {
	fsys := vfstest.NewMem()
	for i, step := range []struct {
		id    byte
		opens bool
	}{{0, true}, {1, true}, {2, false}, {0, true}, {2, false}, {1, true}} {
		s, err := Open(Options{FS: fsys, Dir: "/state", Identity: Identity{ChangelogTopicID: [16]byte{step.id}, Partitions: 1}})
		if err == nil {
			err = s.Close()
		}
		if step.opens && err != nil || !step.opens && !errors.Is(err, ErrIdentity) {
			t.Errorf("step %d: %v", i, err)
		}
	}
}
