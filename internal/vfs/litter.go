package vfs

import (
	"slices"
	"strings"
)

// litter lists, in lower case, what the file managers of macOS, Windows and Linux leave in the
// directories and volumes that a user has looked at.
var litter = []string{
	".ds_store", ".localized", "icon\r", ".fseventsd", ".spotlight-v100", ".temporaryitems", ".trashes", ".documentrevisions-v100",
	"thumbs.db", "ehthumbs.db", "desktop.ini", "$recycle.bin", "system volume information",
	".directory", ".trash",
}

// WithoutLitter removes the names of what file managers leave behind, in place. Every FS.List
// does so: such a file is nobody's data, and must not make a directory foreign or not empty.
func WithoutLitter(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool {
		// "._x" holds the attributes of x on a foreign file system; ".Trash-1000" is one user's trash.
		return strings.HasPrefix(name, "._") || strings.HasPrefix(name, ".Trash-") || slices.Contains(litter, strings.ToLower(name))
	})
}
