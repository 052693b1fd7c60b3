// Package typo finds the name that a misspelt one stands for.
package typo

import "strings"

// Nearest returns the known name that is the fewest edits from name, or "" if all need more than
// limit. It ignores case, and breaks ties alphabetically.
func Nearest(name string, known []string, limit int) string {
	best := ""
	for _, k := range known {
		if d := edits(strings.ToLower(name), strings.ToLower(k), limit); d < limit || d == limit && (best == "" || k < best) {
			best, limit = k, d
		}
	}
	return best
}

// edits counts the insertions, deletions, substitutions and swaps of neighbours between a
// and b; beyond limit it may return any larger number.
func edits(a, b string, limit int) int {
	s, t := []rune(a), []rune(b)
	if d := len(s) - len(t); d > limit || -d > limit {
		return limit + 1
	}
	rows := make([][]int, len(s)+1)
	for i := range rows {
		rows[i] = make([]int, len(t)+1)
		rows[i][0] = i
	}
	for j := range rows[0] {
		rows[0][j] = j
	}
	for i, x := range s {
		for j, y := range t {
			same := 1
			if x == y {
				same = 0
			}
			d := min(rows[i][j]+same, rows[i][j+1]+1, rows[i+1][j]+1)
			if i > 0 && j > 0 && x == t[j-1] && s[i-1] == y {
				d = min(d, rows[i-1][j-1]+1)
			}
			rows[i+1][j+1] = d
		}
	}
	return rows[len(s)][len(t)]
}
