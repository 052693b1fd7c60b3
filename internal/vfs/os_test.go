package vfs

import (
	"errors"
	"path/filepath"
	"testing"
)

// The log relies on the behaviour tested here, which package os lacks on Windows.

func TestAppendAfterTruncate(t *testing.T) {
	name := filepath.Join(t.TempDir(), "segment")
	for _, open := range []func(string) (File, error){OS().Create, OS().OpenAppend} {
		f, err := open(name)
		if err != nil {
			t.Fatal(err)
		}
		write := func(s string) error { _, err := f.Write([]byte(s)); return err }
		if err := errors.Join(write("kept, torn"), f.Truncate(4), write("+new"), f.SyncData(), f.Close()); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadFile(OS(), name, 100); string(got) != "kept+new" {
			t.Errorf("read %q, %v", got, err)
		}
	}
}

func TestReaderOutlivesName(t *testing.T) {
	for verb, change := range map[string]func(name string) error{
		"remove":  OS().Remove,
		"rename":  func(name string) error { return OS().Rename(name, name+".1") },
		"replace": func(name string) error { return WriteFile(OS(), name, []byte("new")) },
	} {
		t.Run(verb, func(t *testing.T) {
			name := filepath.Join(t.TempDir(), "segment")
			if err := WriteFile(OS(), name, []byte("old")); err != nil {
				t.Fatal(err)
			}
			f, err := OS().Open(name)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if err := change(name); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, 3)
			if _, err := f.ReadAt(got, 0); string(got) != "old" {
				t.Errorf("read %q, %v", got, err)
			}
		})
	}
}
