package regex

import (
	"regexp/syntax"
	"slices"
	"unicode"
	"unicode/utf8"
)

// Two classes hold no rune.
const (
	endOfText = 0
	multibyte = 1 // a byte that is not ASCII: the rune must be decoded first
)

// alphabet divides the runes into classes whose members a program cannot tell apart. A state of the
// automaton then needs one transition for each class, typically about ten.
type alphabet struct {
	ofByte  [256]uint32
	starts  []rune   // of ranges of runes, ascending from 0
	ofRange []uint32 // by position in starts
	samples []rune   // by class: one of its runes
}

func newAlphabet(prog *syntax.Prog) alphabet {
	a := alphabet{samples: []rune{endOfText: -1, multibyte: -1}}
	sets := runeSets(prog)
	a.starts = rangeStarts(sets)
	classes, key := map[string]uint32{}, []byte(nil)
	for _, r := range a.starts {
		key = append(key[:0], bit(r == '\n'), bit(syntax.IsWordChar(r)))
		for _, set := range sets {
			key = append(key, bit(set.MatchRune(r)))
		}
		class, known := classes[string(key)]
		if !known {
			class = uint32(len(a.samples))
			classes[string(key)], a.samples = class, append(a.samples, r)
		}
		a.ofRange = append(a.ofRange, class)
	}
	for b := range rune(256) {
		a.ofByte[b] = multibyte
		if b < utf8.RuneSelf {
			a.ofByte[b] = a.classOf(b)
		}
	}
	return a
}

func (a *alphabet) classOf(r rune) uint32 {
	i, found := slices.BinarySearch(a.starts, r)
	if !found {
		i--
	}
	return a.ofRange[i]
}

// runeSets returns the instructions that consume a rune, without the copies that x{100} makes.
func runeSets(prog *syntax.Prog) (sets []*syntax.Inst) {
	seen := map[*rune]bool{}
	for i := range prog.Inst {
		if inst := &prog.Inst[i]; len(inst.Rune) > 0 && !seen[&inst.Rune[0]] {
			seen[&inst.Rune[0]], sets = true, append(sets, inst)
		}
	}
	return sets
}

// rangeStarts returns the runes at which a set or an assertion may change its answer.
func rangeStarts(sets []*syntax.Inst) []rune {
	starts := []rune{0, '\n', '\n' + 1, '0', '9' + 1, 'A', 'Z' + 1, '_', '_' + 1, 'a', 'z' + 1}
	for _, set := range sets {
		if len(set.Rune) > 1 {
			for i := 0; i < len(set.Rune); i += 2 {
				starts = append(starts, set.Rune[i], set.Rune[i+1]+1)
			}
			continue
		}
		first := set.Rune[0]
		starts = append(starts, first, first+1)
		for r := unicode.SimpleFold(first); r != first; r = unicode.SimpleFold(r) {
			starts = append(starts, r, r+1)
		}
	}
	slices.Sort(starts)
	return slices.Compact(starts)
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}
