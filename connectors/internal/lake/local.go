package lake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/millrace/millrace/internal/text/glob"
	"github.com/millrace/millrace/internal/vfs"
)

// Local is a Store of files. A key is a path as a pipeline writes it, with slashes.
type Local struct {
	Dir string // the base of relative paths
}

// Pattern parses a path. One that exists is taken as it is, even if it has wildcards.
func (l Local) Pattern(path string) (*glob.Pattern, error) {
	key := filepath.ToSlash(filepath.Clean(path))
	if key == "." {
		key = ""
	}
	if full, err := Absolute(l.Dir, path); err != nil {
		return nil, err
	} else if info, err := os.Stat(full); err == nil {
		if info.IsDir() && key != "" {
			key = strings.TrimSuffix(key, "/") + "/"
		}
		return glob.Literal(key), nil
	}
	p, err := glob.ParsePath(path)
	if err != nil {
		return nil, fmt.Errorf("path %q is not a valid pattern: %w", path, err)
	}
	return p, nil
}

// Name implements Store.
func (Local) Name(key string) string { return key }

// List implements Store.
func (l Local) List(ctx context.Context, p *glob.Pattern, found func(Object) bool) error {
	dir, err := Absolute(l.Dir, filepath.FromSlash(p.Folder()))
	if err != nil {
		return err
	}
	err = p.Walk(dir, func(e glob.Entry) error {
		spelled := len(e.Key)-len(e.Name()) < len(p.Prefix)
		switch {
		case !spelled && isHidden(e.Name()):
			return fs.SkipDir
		case e.Enters && !e.IsDir() && p.Depth < 0 && e.Key != p.Prefix: // a link such as "latest" would repeat a folder's rows
			return fs.SkipDir
		case e.Enters:
			return ctx.Err()
		}
		info, err := os.Stat(e.Path)
		if err == nil && info.Mode().IsRegular() && !found(objectOf(e.Key, info)) {
			return fs.SkipAll
		}
		return unlessGone(err)
	}, unlessGone)
	if err == fs.SkipAll {
		return nil
	}
	return cmp.Or(err, ctx.Err())
}

func unlessGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil
	}
	return err
}

func objectOf(key string, info fs.FileInfo) Object {
	o := Object{Key: key, Size: info.Size(), Version: versionOf(info), Modified: info.ModTime()}
	o.Inode, o.Touched = inodeOf(info)
	return o
}

func versionOf(info fs.FileInfo) string {
	return fmt.Sprintf("%d-%d", info.Size(), info.ModTime().UnixNano())
}

// Open implements Store.
func (l Local) Open(_ context.Context, o Object) (Content, error) {
	path, err := Absolute(l.Dir, filepath.FromSlash(o.Key))
	if err != nil {
		return nil, err
	}
	f, err := vfs.OpenShared(path, os.O_RDONLY)
	switch {
	case err == nil:
		return localFile{f, o.Version}, nil
	case unlessGone(err) == nil:
		return nil, ErrChanged
	}
	return nil, err
}

// Close implements Store.
func (Local) Close() error { return nil }

type localFile struct {
	*os.File
	version string
}

// ReadAt checks the file after reading, so bytes of a rewritten one are never used.
func (f localFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	switch info, statErr := f.Stat(); {
	case statErr != nil:
		return 0, statErr
	case versionOf(info) != f.version:
		return 0, ErrChanged
	}
	return n, err
}

// Absolute resolves path against dir and expands a leading ~ to the home directory.
func Absolute(dir, path string) (string, error) {
	if rest, ok := strings.CutPrefix(path, "~"); ok {
		if _, err := os.Lstat(filepath.Join(dir, "~")); err == nil || rest != "" && !os.IsPathSeparator(rest[0]) {
			return filepath.Join(dir, path), nil // a directory is really named ~, or the name only begins with it
		}
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("path %s: ~ is the user's home directory, which is not known (%w): write it out", path, err)
		}
		return filepath.Join(home, rest), nil
	}
	if dir == "" || filepath.IsAbs(path) {
		return path, nil
	}
	return filepath.Join(dir, path), nil
}
