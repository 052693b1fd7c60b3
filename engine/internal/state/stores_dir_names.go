package state

import (
	"regexp"
	"strings"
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
