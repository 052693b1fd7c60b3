package state

import (
	"errors"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/vfs"
)

var (
	upperCase     = regexp.MustCompile(`[A-Z]`)
	escapedLetter = regexp.MustCompile(`\+[a-z]?`)
	// deviceName matches the names that Windows reserves in every directory.
	deviceName = regexp.MustCompile(`^(con|prn|aux|nul|com[0-9]|lpt[0-9])$`)
)

// stateDirName returns the name of a node's directory. Names stay distinct where the file system
// ignores case, as on macOS and Windows.
func stateDirName(node string) string {
	if deviceName.MatchString(node) {
		return node + "+"
	}
	return upperCase.ReplaceAllStringFunc(node, func(letter string) string { return "+" + strings.ToLower(letter) })
}

// nameOfDir is the inverse of stateDirName.
func nameOfDir(dir string) string {
	return escapedLetter.ReplaceAllStringFunc(dir, func(escaped string) string { return strings.ToUpper(escaped[1:]) })
}

// stateDir returns a node's directory in parent. If an earlier release has left the directory under the node's
// unescaped name, stateDir renames it.
func stateDir(fsys vfs.FS, parent, node string) (string, error) {
	name := stateDirName(node)
	dir := path.Join(parent, name)
	if name == node {
		return dir, nil
	}
	names, err := fsys.List(parent)
	if errors.Is(err, fs.ErrNotExist) {
		return dir, nil
	}
	if slices.Contains(names, node) && !slices.Contains(names, name) {
		err = fsys.Rename(path.Join(parent, node), dir)
	}
	return dir, err
}
