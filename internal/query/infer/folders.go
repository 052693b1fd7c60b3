package infer

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Folders returns the names of folders such as day=2026-01-31 above the files of text, unless the rows have such a column.
func (s *Source) Folders() (names []string) {
	if !s.HasNotations() {
		return nil
	}
	for _, name := range s.sample.folders {
		if !s.hasMember(name) {
			names = append(names, name)
		}
	}
	return names
}

// FolderValue returns the expression that takes a folder's value from the column with a file's path, as Hive writes it.
func FolderValue(name, path string) string {
	pattern := `^(?:.*[/\\])?` + regexp.QuoteMeta(name) + `=(?:__(?:HIVE_)?DEFAULT_PARTITION__|([^/\\]*))[/\\]`
	return fmt.Sprintf(`url_decode(replace(regex_extract(%s, %q), "+", "%%2B"))`, path, pattern)
}

// addFolders records the names that the folders of a file give.
func (in *sample) addFolders(path string) {
	for folder := range strings.SplitSeq(filepath.ToSlash(filepath.Dir(path)), "/") {
		if name, _, ok := strings.Cut(folder, "="); ok && name != "" && !strings.ContainsAny(name, "*?[.") && !slices.Contains(in.folders, name) {
			in.folders = append(in.folders, name)
		}
	}
}
