package main

import (
	"archive/tar"
	"bytes"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/klauspost/compress/gzip"
)

// A file is an entry of an archive, package or image.
type file struct {
	name  string // relative, with slashes
	mode  fs.FileMode
	owner int // user and group id
	data  []byte
}

func regular(name string, data []byte) file    { return file{name: name, mode: 0o644, data: data} }
func executable(name string, data []byte) file { return file{name: name, mode: 0o755, data: data} }
func directory(name string) file               { return file{name: name, mode: fs.ModeDir | 0o755} }

// under returns the files moved into dir.
func under(dir string, files ...file) []file {
	moved := slices.Clone(files)
	for i := range moved {
		moved[i].name = path.Join(dir, moved[i].name)
	}
	return moved
}

// tree returns the files and all their parent directories, sorted by name.
func tree(files []file) []file {
	byName := map[string]file{}
	for _, f := range files {
		for dir := path.Dir(f.name); dir != "."; dir = path.Dir(dir) {
			byName[dir] = directory(dir)
		}
	}
	for _, f := range files {
		byName[f.name] = f
	}
	var sorted []file
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		sorted = append(sorted, byName[name])
	}
	return sorted
}

// tarOf returns a tar archive of the files' tree, with prefix in front of each name.
func tarOf(prefix string, files []file, date time.Time) ([]byte, error) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, f := range tree(files) {
		h := &tar.Header{
			Name: prefix + f.name, Mode: int64(f.mode.Perm()), Size: int64(len(f.data)),
			Uid: f.owner, Gid: f.owner, ModTime: date,
			Format: tar.FormatGNU, // dpkg rejects PAX headers
		}
		if f.mode.IsDir() {
			h.Typeflag, h.Name = tar.TypeDir, h.Name+"/"
		}
		if f.mode&fs.ModeSticky != 0 {
			h.Mode |= 0o1000
		}
		if f.owner == 0 {
			h.Uname, h.Gname = "root", "root"
		}
		if err := w.WriteHeader(h); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return b.Bytes(), err
}

// gzipped compresses data. Debian's policy asks for the best compression of documentation,
// which would take too long for a binary.
func gzipped(data []byte) []byte {
	level := gzip.BestCompression
	if len(data) > 1<<20 {
		level = gzip.DefaultCompression
	}
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, level) // the level is valid, and a Buffer cannot fail
	w.ModTime = time.Unix(0, 0)            // means no timestamp
	_, _ = w.Write(data)
	_ = w.Close()
	return b.Bytes()
}
