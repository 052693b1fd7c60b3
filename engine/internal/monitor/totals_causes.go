package monitor

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// maxCauses and patternBytes bound the causes in an epoch's record to some kilobytes.
	maxCauses    = 32
	patternBytes = 200
	// otherCauses is the pattern of the rows whose own cause has found no room.
	otherCauses = "other causes"
)

// Cause counts the rows that have failed at one node, with errors that differ only in their values.
type Cause struct {
	Node    string // a node of the file; a sink's is sink.NAME
	Pattern string // see CausePattern; beyond the 32 latest causes it is "other causes"
	Rows    int64
	Last    time.Time
}

// Causes returns why rows have failed, the most frequent cause first.
func (t Totals) Causes() (all []Cause) {
	for key, c := range t {
		if node, text, is := strings.Cut(key, ":"); is {
			all = append(all, Cause{node, text, c.Failed, time.UnixMilli(c.LastMs)})
		}
	}
	slices.SortFunc(all, func(a, b Cause) int {
		return cmp.Or(cmp.Compare(b.Rows, a.Rows), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Pattern, b.Pattern))
	})
	return all
}

// WithoutCauses returns the totals for a reader who may not see errors.
func (t Totals) WithoutCauses() Totals {
	t = maps.Clone(t)
	maps.DeleteFunc(t, func(key string, _ Count) bool { return strings.Contains(key, ":") })
	return t
}

// limitCauses moves the rows of all but the latest causes to otherCauses, so that a new cause always gets an entry.
func (t Totals) limitCauses() {
	named := slices.DeleteFunc(t.Causes(), func(c Cause) bool { return c.Pattern == otherCauses })
	slices.SortStableFunc(named, func(a, b Cause) int { return b.Last.Compare(a.Last) })
	for _, c := range named[min(len(named), maxCauses):] {
		t.add(c.Node+":"+otherCauses, t[c.Node+":"+c.Pattern])
		delete(t, c.Node+":"+c.Pattern)
	}
}

// CausePattern returns the first 200 bytes of an error, with _ in place of each number, time and quoted value.
func CausePattern(cause string) string {
	return strings.ToValidUTF8(string(appendPattern(nil, cause)), "")
}

func appendPattern(to []byte, cause string) []byte {
	for i := 0; i < len(cause) && len(to) < patternBytes; {
		n := 0
		if i == 0 || !inWord(cause[i-1]) {
			n = valueLength(cause[i:])
		}
		switch {
		case n == 0:
			to, n = append(to, cause[i]), 1
		case cause[i] == '"' && announcesName(cause[:i]):
			to = append(to, cause[i:i+n]...)
		default:
			to = append(to, '_')
		}
		i += n
	}
	return to[:min(len(to), patternBytes)]
}

// valueLength returns the bytes of the value with which s begins, or 0. A quotation without an end takes all of s.
func valueLength(s string) int {
	n := 1
	switch {
	case s[0] == '"' || s[0] == '\'':
		for ; n < len(s) && s[n] != s[0]; n++ {
			if s[n] == '\\' {
				n++
			}
		}
		return min(n+1, len(s))
	case isDigit(s[0]) || s[0] == '-' && len(s) > 1 && isDigit(s[1]):
		for n < len(s) && (inWord(s[n]) || strings.IndexByte(".:+-", s[n]) >= 0 && n+1 < len(s) && isDigit(s[n+1])) {
			n++
		}
		return n
	}
	return 0
}

// announcesName reports whether the quotation after a text is a name or an expression, which tells errors apart.
func announcesName(text string) bool {
	text = strings.TrimSuffix(text, " ")
	word := text[strings.LastIndexByte(text, ' ')+1:]
	return word == "field" || word == "column" || word == "in"
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
func inWord(c byte) bool  { return isDigit(c) || c == '_' || 'a' <= c|0x20 && c|0x20 <= 'z' }
