package infer

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/text/glob"
	"github.com/millrace/millrace/internal/text/shell"
)

// dataExtension tells a mistyped file from a topic.
var dataExtension = regexp.MustCompile(`(?i)\.([ct]sv|jsonl?|ndjson|log|txt|gz|zst|bz2|zip|xlsx?|parquet)$`)

// LooksLikeTopic reports whether a name is more likely a topic's than a file's.
func LooksLikeTopic(name string) bool {
	return !exists(name) && name != "-" && topicname.Valid(name) && !dataExtension.MatchString(name)
}

// IsS3 reports whether a path is the URL of objects in S3.
func IsS3(path string) bool {
	scheme, _, ok := strings.Cut(path, "://")
	s3, known := connectors.Default.Source("s3")
	return ok && known && s3.Describer != nil && slices.Contains(s3.Describer.Schemes, strings.ToLower(scheme))
}

// verbOf returns the connector that reads a path, and its key for that.
func verbOf(path string) (verb, key string) {
	if IsS3(path) {
		return "s3", "url"
	}
	return "file", "path"
}

// CheckText refuses a folder, an empty file and a pattern without matches.
func CheckText(path string) error {
	if _, err := glob.ParsePath(path); err != nil && !exists(path) {
		return fmt.Errorf("cannot read the pattern %s: %w", path, err)
	}
	switch matches := glob.Paths(path); {
	case isFolder(path):
		return fmt.Errorf("%s is a folder; name a file in it, or a pattern such as %s", path, shell.Quote(patternIn(path)))
	case len(matches) == 0 && glob.HasWildcard(path) && !exists(path):
		return fmt.Errorf("no file matches the pattern %s", path)
	}
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && info.Size() == 0 {
		return fmt.Errorf("cannot read %s: it is empty", path)
	}
	return nil
}

// patternIn returns the pattern of the first level of a folder that has files.
func patternIn(folder string) string {
	for pattern := filepath.Join(folder, "*"); ; pattern = filepath.Join(pattern, "*") {
		matches := glob.Paths(pattern)
		if len(matches) == 0 {
			return filepath.Join(folder, "*")
		}
		if slices.ContainsFunc(matches, func(path string) bool { return !isFolder(path) }) {
			return pattern
		}
	}
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
