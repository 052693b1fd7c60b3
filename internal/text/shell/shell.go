// Package shell quotes the words of commands that messages ask the user to paste.
package shell

import (
	"regexp"
	"strings"
)

var plainWord = regexp.MustCompile(`^[A-Za-z0-9_./:@=-]+$`)

// Quote quotes s for a POSIX shell if necessary.
func Quote(s string) string {
	if plainWord.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// Rewind returns the command that rewinds a pipeline, given by its name or file, as a part of a sentence.
// Without the run's flags the command would act on the default brokers.
func Rewind(pipeline, to string) string {
	return "`millrace pipeline rewind " + Quote(pipeline) + " --to " + to + "` with the run's --data or --brokers"
}
