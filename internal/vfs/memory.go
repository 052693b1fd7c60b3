package vfs

import (
	"io/fs"
	"path"
	"strings"
	"time"
)

// Memory returns an empty file system in memory.
func Memory() FS { return &scratch{root: &scratchNode{isDir: true}} }

// Clean turns any name into a rooted one without "." and "..".
func Clean(name string) string { return path.Clean("/" + strings.ReplaceAll(name, `\`, "/")) }

// Info returns the result of Stat for a file or directory in memory.
func Info(name string, isDir bool, size int64, mod time.Time) fs.FileInfo {
	return memInfo{path.Base(Clean(name)), isDir, size, mod}
}

type memInfo struct {
	name  string
	isDir bool
	size  int64
	mod   time.Time
}

func (i memInfo) Name() string       { return i.name }
func (i memInfo) Size() int64        { return i.size }
func (i memInfo) ModTime() time.Time { return i.mod }
func (i memInfo) IsDir() bool        { return i.isDir }
func (i memInfo) Sys() any           { return nil }
func (i memInfo) Mode() fs.FileMode {
	if i.isDir {
		return fs.ModeDir | dirMode
	}
	return fileMode
}
