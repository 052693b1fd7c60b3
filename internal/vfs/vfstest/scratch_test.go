package vfstest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs"
)

// TestScratch: after any calls a scratch holds what the disk would, and the disk under it
// what it held before.
func TestScratch(t *testing.T) {
	seed := testseed.Get(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	for range 50 {
		disk := NewMem()
		for range 30 {
			change(t, disk, rng, 6) // no links
		}
		before := tree(t, disk, "data")
		model, looked := disk.KillClone(), vfs.Scratch(disk, "data")
		for range 60 {
			step := rng.Uint64()
			a := change(t, model, rand.New(rand.NewPCG(step, 0)), 7)
			b := change(t, looked, rand.New(rand.NewPCG(step, 0)), 7)
			if a != b {
				t.Fatalf("%s, the disk has %s", b, a)
			}
		}
		if got, want := tree(t, looked, "data"), tree(t, model, "data"); !slices.Equal(got, want) {
			t.Fatalf("the scratch holds\n%q, the disk\n%q", got, want)
		}
		if after := tree(t, disk, "data"); !slices.Equal(after, before) {
			t.Fatalf("the disk under it has changed:\n%q, was\n%q", after, before)
		}
	}
	if _, err := vfs.Scratch(NewMem(), "data").Stat("other"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a name outside of it: %v", err)
	}
}

// change makes one of the first calls at random and says how it ended.
func change(t *testing.T, fsys vfs.FS, rng *rand.Rand, calls int) string {
	t.Helper()
	if err := fsys.MkdirAll("data/a/b"); err != nil {
		t.Fatal(err)
	}
	name := func() string {
		return []string{"data/", "data/a/", "data/a/b/"}[rng.IntN(3)] + string(rune('x'+rng.IntN(3)))
	}
	text := bytes.Repeat([]byte{byte('0' + rng.IntN(10))}, rng.IntN(3*pageSize))
	one, other := name(), name()
	var f vfs.File
	var err error
	call := rng.IntN(calls)
	switch call {
	case 0:
		f, err = fsys.Create(one)
	case 1, 2:
		f, err = fsys.OpenAppend(one)
	case 3:
		f, err = fsys.OpenWrite(one)
	case 4:
		err = fsys.Remove(one)
	case 5:
		err = fsys.Rename(one, other)
	case 6:
		err = fsys.Link(one, other)
	}
	if f != nil {
		size, _ := f.Size()
		switch {
		case call == 3 && size > 0:
			_, err = f.WriteAt(text, rng.Int64N(size))
		case call == 2:
			err = f.Truncate(rng.Int64N(size + pageSize))
		case call < 2:
			_, err = f.Write(text)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return fmt.Sprint(call, " ", one, " ", other, " ", err)
}

// tree is everything below a directory.
func tree(t *testing.T, fsys vfs.FS, dir string) []string {
	t.Helper()
	names, err := fsys.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, name := range names {
		name = dir + "/" + name
		info, err := fsys.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if info.IsDir() {
			all = append(append(all, name), tree(t, fsys, name)...)
			continue
		}
		text, err := vfs.ReadFile(fsys, name, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, name+": "+string(text))
	}
	return all
}
