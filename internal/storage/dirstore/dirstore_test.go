package dirstore

import (
	"context"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func put(ctx context.Context, s *Store, key, content string) error {
	crc := crc32.Checksum([]byte(content), crc32.MakeTable(crc32.Castagnoli))
	return s.Put(ctx, key, int64(len(content)), crc, func() io.Reader { return strings.NewReader(content) })
}

func contents(t *testing.T, s *Store, prefix string) map[string]string {
	t.Helper()
	all := map[string]string{}
	must(t, s.List(t.Context(), prefix, func(key string, size int64) {
		p := make([]byte, size)
		must(t, s.ReadAt(t.Context(), key, p, 0))
		all[key] = string(p)
	}))
	return all
}

// callAll returns the errors of ReadAt, List, Delete and Put.
func callAll(ctx func() context.Context, s *Store) []error {
	return []error{s.ReadAt(ctx(), "a/b", make([]byte, 1), 0), s.List(ctx(), "a/", func(string, int64) {}), s.Delete(ctx(), "a/b"), put(ctx(), s, "a/c", "x")}
}

func inMemory(t *testing.T) (*vfstest.Mem, *Store) {
	disk := vfstest.NewMem()
	must(t, vfs.MkdirAll(disk, "/tier"))
	s := New(disk, "/tier")
	must(t, put(t.Context(), s, "marker", "m"))
	return disk, s
}

func TestObjects(t *testing.T) {
	ctx, s := t.Context(), New(vfs.OS(), t.TempDir())
	want := map[string]string{"a/0/x": strings.Repeat("0123456", 200_000), "a/1/y": "", "ab/z": "other"}
	for key, content := range want {
		must(t, put(ctx, s, key, content))
	}
	if !maps.Equal(contents(t, s, ""), want) || len(contents(t, s, "a/")) != 2 || len(contents(t, s, "none/")) != 0 {
		t.Error("the listings differ from what was stored")
	}
	p := make([]byte, 3)
	if err := s.ReadAt(ctx, "ab/z", p, 2); err != nil || string(p) != "her" {
		t.Errorf("a range: %q, %v", p, err)
	}
	if err := s.ReadAt(ctx, "ab/z", p, 3); !errors.Is(err, io.EOF) {
		t.Errorf("a range beyond the end: %v", err)
	}
	for key := range want {
		must(t, errors.Join(s.Delete(ctx, key), s.Delete(ctx, key)))
	}
	if err := s.ReadAt(ctx, "ab/z", p, 0); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a deleted object: %v", err)
	}
	if left, _ := os.ReadDir(s.root); len(left) != 1 {
		t.Errorf("the root still has %v", left)
	}
	if put(ctx, s, "../x", "") == nil {
		t.Error("a key has left the root")
	}
}

func TestAFailedPutLeavesNothing(t *testing.T) {
	disk, s := inMemory(t)
	for want, content := range map[error]io.Reader{errChecksum: strings.NewReader("x"), iotest.ErrTimeout: iotest.ErrReader(iotest.ErrTimeout)} {
		err := s.Put(t.Context(), "a/b", 1, 1, func() io.Reader { return content })
		if left, _ := disk.List(s.nameOf(uploadsDir)); err != want || len(left)+len(contents(t, s, "a/")) > 0 {
			t.Errorf("got %v, want %v; uploads %v", err, want, left)
		}
	}
}

func TestAPowerCutLeavesAllOrNothing(t *testing.T) {
	content := strings.Repeat("x", 10_000)
	for steps, done := 0, false; !done; steps++ {
		disk, s := inMemory(t)
		left := steps
		disk.Inject(func(vfstest.Op, string) error {
			if left--; left < 0 {
				return errors.New("no power")
			}
			return nil
		})
		done = put(t.Context(), s, "a/b/c", content) == nil
		for seed := range uint64(20) {
			got := contents(t, New(disk.CrashClone(rand.New(rand.NewPCG(seed, 0))), s.root), "a/")
			if (done || len(got) > 0) && got["a/b/c"] != content {
				t.Fatalf("after %d steps (done: %v) the object has %d bytes", steps, done, len(got["a/b/c"]))
			}
		}
	}
}

func TestAnAbsentVolumeIsAnError(t *testing.T) {
	disk, s := inMemory(t)
	expect := func(want string, errs []error) {
		t.Helper()
		for i, err := range errs {
			if err == nil || errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), want) {
				t.Errorf("call %d: %v, want %q", i, err, want)
			}
		}
	}
	must(t, disk.RemoveAll(s.root))
	expect("does not exist", callAll(t.Context, New(disk, s.root)))
	expect("does not exist", callAll(t.Context, s))
	must(t, disk.MkdirAll(s.root))
	expect("does not hold", callAll(t.Context, s))
	must(t, disk.MkdirAll(s.nameOf("stray")))
	expect("does not hold", callAll(t.Context, s))
	must(t, disk.Remove(s.nameOf("stray")))
	expect("does not hold", callAll(t.Context, New(disk, s.root))[:3])
	must(t, put(t.Context(), s, "a/b", "the volume is back"))
}

func TestAbandonedUploadsAreRemoved(t *testing.T) {
	s := New(vfs.OS(), t.TempDir())
	must(t, s.prepare())
	for name, age := range map[string]time.Duration{"crashed": 2 * abandonedAfter, "running": 0} {
		name = filepath.Join(s.root, uploadsDir, name)
		must(t, errors.Join(os.WriteFile(name, nil, 0o600), os.Chtimes(name, time.Time{}, time.Now().Add(-age))))
	}
	must(t, put(t.Context(), s, "a", "x"))
	if left, _ := s.fs.List(s.nameOf(uploadsDir)); len(left) != 1 || left[0] != "running" || len(contents(t, s, "")) != 1 {
		t.Errorf("the uploads are %v", left)
	}
}

// interrupted calls before ahead of every Rename and List.
type interrupted struct {
	vfs.FS
	before func(op string)
}

func (i interrupted) Rename(from, to string) error { i.before("rename"); return i.FS.Rename(from, to) }

func (i interrupted) List(dir string) ([]string, error) { i.before("list"); return i.FS.List(dir) }

func TestPutSurvivesTheRemovalOfItsDirectory(t *testing.T) {
	disk, other := inMemory(t)
	must(t, put(t.Context(), other, "a/0/old", "x"))
	s := New(interrupted{disk, func(op string) {
		if op == "rename" {
			_ = other.Delete(t.Context(), "a/0/old")
		}
	}}, other.root)
	must(t, put(t.Context(), s, "a/0/new", "y"))
	if got := contents(t, s, "a/"); !maps.Equal(got, map[string]string{"a/0/new": "y"}) {
		t.Errorf("the store has %v", got)
	}
}

func TestCallsToAHungVolumeEndWithTheirContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, _ := inMemory(t)
		thaw := make(chan struct{})
		s := New(interrupted{disk, func(string) { <-thaw }}, "/tier")
		timed := func() context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			t.Cleanup(cancel)
			return ctx
		}
		for range maxCalls {
			for i, err := range callAll(timed, s) {
				if !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("call %d: %v", i, err)
				}
			}
		}
		close(thaw)
		must(t, put(t.Context(), s, "a/b", "x"))
	})
}
