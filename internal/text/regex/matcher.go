package regex

import (
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// What run returns in place of the end of a match.
const (
	noMatch  = -1
	declined = -2 // the text is left to regexp
)

// withinRune stands in the trail for the bytes of a rune after its first.
const withinRune = math.MaxUint32

// Matcher runs a Pattern.
type Matcher struct {
	*Pattern
	automaton
	cache *Cache
}

// Match reports whether the pattern matches anywhere in s.
func (m *Matcher) Match(s string) bool {
	end := m.run(s, nil)
	if end == declined {
		return m.re.MatchString(s)
	}
	return end != noMatch
}

// Find returns the pattern's group in the first match. It returns false if there is no match, or the
// group takes no part in it.
func (m *Matcher) Find(s string) (string, bool) {
	c, end := m.cache, declined
	if len(s) <= maxTrailBytes {
		c.trail = slices.Grow(c.trail[:0], len(s)+1)[:len(s)+1]
		end = m.run(s, c.trail)
	}
	switch end {
	case noMatch:
		return "", false
	case declined:
		at := m.re.FindStringSubmatchIndex(s)
		if at == nil || at[2*m.group] < 0 {
			return "", false
		}
		return s[at[2*m.group]:at[2*m.group+1]], true
	}
	return m.walkBack(s, c.trail[:end+1])
}

// run returns the end of the first match, and records its transitions in trail. Without a trail it
// returns as soon as it knows that there is a match.
func (m *Matcher) run(s string, trail []uint32) (end int) {
	if m.prog == nil {
		return declined
	}
	i, before := m.earliest(s), rune(-1)
	if i < 0 {
		return noMatch
	} else if i > 0 {
		before = rune(s[i-1])
	}
	next, end := m.firstRow(before), noMatch
	if m.prefix != "" {
		next |= idle
	}
	for {
		if next&idle != 0 {
			skip := strings.Index(s[i:], m.prefix)
			if skip < 0 {
				return noMatch
			}
			i += skip
		}
		var at uint32
		at, i, end = m.advance(s, i, next&rowMask, end, trail)
		size := 1
		if i < len(s) {
			if class := m.alphabet.ofByte[s[i]]; class != multibyte {
				at += class
			} else {
				var r rune
				r, size = utf8.DecodeRuneInString(s[i:])
				at += m.alphabet.classOf(r)
			}
		}
		if next = m.next[at]; next == unknown {
			if m.cache.full() {
				m.cache.decline(s)
				return declined
			}
			next = m.build(at)
		}
		if trail != nil {
			trail[i] = at
			for k := 1; k < size; k++ {
				trail[i+k] = withinRune
			}
		}
		if next&matches != 0 {
			end = i
			if trail == nil {
				return end
			}
		}
		if next&dead != 0 {
			return end
		}
		i += size
	}
}

// advance takes ordinary transitions from position i on. It returns the state and the position at
// which it stopped, and the end of the latest match.
func (m *Matcher) advance(s string, i int, row uint32, end int, trail []uint32) (uint32, int, int) {
	table, classes := m.next, &m.alphabet.ofByte
	for ; i < len(s); i++ {
		at := row + classes[s[i]]
		next := table[at]
		if next > rowMask {
			if next&^rowMask != matches || trail == nil {
				break
			}
			next, end = next&rowMask, i
		}
		row = next
		if uint(i) < uint(len(trail)) {
			trail[i] = at
		}
	}
	return row, i, end
}

// walkBack follows the thread that matched at the end of trail back to where the group last opened.
func (m *Matcher) walkBack(s string, trail []uint32) (string, bool) {
	to, which := -1, uint32(0)
	for i := len(trail) - 1; ; i-- {
		if trail[i] == withinRune {
			continue
		}
		link := m.links[m.linksAt[trail[i]]+which]
		if link&(opens|closes|starts) != 0 {
			if link&closes != 0 && to < 0 {
				to = i
			}
			if link&opens != 0 {
				return s[i:to], true
			}
			if link&starts != 0 {
				return "", false
			}
		}
		which = 1 + link>>linkShift
	}
}
