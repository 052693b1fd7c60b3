//go:build ignore

// Pack writes zoneinfo.zip from the directory that MILLRACE_ZONEINFO names. Use that of Debian's
// package tzdata: some other builds merge zones that have agreed since 1970, and lose their history.
package main

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"testing/fstest"

	"github.com/millrace/millrace/internal/text/calendar"
)

func main() {
	if err := pack(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func pack() error {
	version, dir, err := calendar.ZonesVersion()
	if err != nil {
		return err
	}
	if dir == "" {
		return fmt.Errorf("set %s to a directory of zone files", calendar.ZonesVariable)
	}
	files := os.DirFS(dir)
	names, err := calendar.ZoneNames(files)
	if err != nil {
		return err
	}
	packed := fstest.MapFS{"+VERSION": {Data: []byte(version + "\n")}}
	for _, name := range names {
		data, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}
		packed[name] = &fstest.MapFile{Data: data}
	}
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	if err := w.AddFS(packed); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return os.WriteFile("zoneinfo.zip", archive.Bytes(), 0o644)
}
