package regex

import (
	"encoding/binary"
	"regexp/syntax"
	"slices"
)

// A transition is the row of the next state, with these flags above it.
const (
	matches = 1 << (31 - iota) // a match ends before the rune
	dead                       // no thread is left, and none will start
	idle                       // no thread is left, and the next starts at the pattern's prefix
	unknown                    // not built yet

	rowMask = unknown - 1
)

// A link leads from a thread back to the one before the last rune. It is that thread's position in its
// state, with these flags below it.
const (
	opens  = 1 << iota // the group begins before the rune
	closes             // the group ends before the rune
	starts             // the thread began before the rune; there is none further back

	linkShift = iota
)

// automaton is a deterministic automaton whose states are built when a text first reaches them.
//
// The simple way, which regexp takes, follows each thread of the program for each rune, and copies
// the positions of groups along. But the same threads meet the same class of rune again and again, so
// here that step is taken once and remembered. Positions differ each time and cannot be part of a
// state. A transition instead records where each thread came from, and Find walks these links
// back from the match.
//
//  1. The threads of a state are in order of preference, and a match cuts off those after it. So
//     the last match that a run meets is the one that regexp returns.
//  2. A thread rests just after a rune. What consumes nothing is followed as part of the next
//     transition, when the runes on both sides of an assertion are known.
//  3. State k has row k*len(samples) of next and linksAt, with one entry for each class.
type automaton struct {
	next    []uint32
	linksAt []uint32 // where a transition's links begin
	links   []uint32 // of each transition: that of its match, then one for each thread of the next state
	states  []state
	rows    map[string]uint32 // by the encoded state
	first   [1 + 128]uint32   // 1 + the row in which a run begins, by 1 + the context; 0 if it is not built
}

type state struct {
	threads   []uint32 // instructions
	context   rune     // of the last rune; see Pattern.context
	searching bool     // a new thread starts here, since nothing has matched
}

// firstRow returns the state without threads after the rune before, which is ASCII or -1.
func (m *Matcher) firstRow(before rune) uint32 {
	context := m.context(before)
	if m.first[1+context] == 0 {
		m.first[1+context] = 1 + m.rowOf(state{context: context, searching: true})
	}
	return m.first[1+context] - 1
}

// rowOf returns the row of a state, which it adds if it is new.
func (m *Matcher) rowOf(s state) uint32 {
	key := append(m.cache.step.key[:0], byte(s.context), bit(s.searching))
	for _, pc := range s.threads {
		key = binary.LittleEndian.AppendUint16(key, uint16(pc))
	}
	m.cache.step.key = key
	row, known := m.rows[string(key)]
	if known {
		return row
	}
	if m.rows == nil {
		m.rows = map[string]uint32{}
	}
	row, s.threads = uint32(len(m.next)), slices.Clone(s.threads)
	m.rows[string(key)], m.states = row, append(m.states, s)
	for range m.alphabet.samples {
		m.next, m.linksAt = append(m.next, unknown), append(m.linksAt, 0)
	}
	m.cache.bytes += 80 + 6*len(s.threads) + 8*len(m.alphabet.samples)
	return row
}

// build computes the transition at a row plus a class.
func (m *Matcher) build(at uint32) uint32 {
	classes := uint32(len(m.alphabet.samples))
	from, r := m.states[at/classes], m.alphabet.samples[at%classes]
	s := &m.cache.step
	s.begin(m.Pattern, from.context, r)
	for i, pc := range from.threads {
		s.follow(pc, uint32(i)<<linkShift)
	}
	if from.searching {
		s.follow(uint32(m.prog.Start), starts|s.whole&opens)
	}
	to := state{threads: s.threads, context: m.context(r), searching: from.searching && !s.matched && !m.atBegin}
	var next uint32
	switch {
	case len(to.threads) > 0:
		next = m.rowOf(to)
	case !to.searching || r < 0:
		next = dead
	case m.prefix != "":
		next = m.rowOf(to) | idle
	default:
		next = m.rowOf(to)
	}
	if s.matched {
		next |= matches
	}
	m.next[at], m.linksAt[at] = next, uint32(len(m.links))
	m.links = append(m.links, s.links...)
	m.cache.bytes += 4 * len(s.links)
	return next
}

// step moves the threads of a state over one rune.
type step struct {
	*Pattern
	r       rune           // -1 at the end of the text
	holds   syntax.EmptyOp // the assertions that are true before r
	whole   uint32         // opens|closes if the group is the whole match
	visited []bool         // by instruction

	matched bool
	threads []uint32
	links   []uint32 // as in automaton

	key []byte // scratch of rowOf
}

func (s *step) begin(p *Pattern, before, r rune) {
	s.Pattern = p
	s.r = r
	s.holds = syntax.EmptyOpContext(before, r)
	s.whole = 0
	if p.group == 0 {
		s.whole = opens | closes
	}
	s.visited = append(s.visited[:0], make([]bool, len(p.prog.Inst))...)
	s.matched = false
	s.threads = s.threads[:0]
	s.links = append(s.links[:0], 0)
}

// follow runs a thread until it consumes the rune, matches or fails. It yields to any thread that has
// been at the same instruction.
func (s *step) follow(pc, link uint32) {
	for !s.matched && !s.visited[pc] {
		s.visited[pc] = true
		inst := &s.prog.Inst[pc]
		pc = inst.Out
		switch inst.Op {
		case syntax.InstNop:
		case syntax.InstAlt, syntax.InstAltMatch:
			s.follow(inst.Out, link)
			pc = inst.Arg
		case syntax.InstCapture:
			if int(inst.Arg/2) == s.group {
				link |= opens << (inst.Arg % 2)
			}
		case syntax.InstEmptyWidth:
			if syntax.EmptyOp(inst.Arg)&^s.holds != 0 {
				return
			}
		case syntax.InstMatch:
			s.matched, s.links[0] = true, link|s.whole&closes
		case syntax.InstFail:
			return
		default:
			if s.r >= 0 && inst.MatchRune(s.r) {
				s.threads, s.links = append(s.threads, inst.Out), append(s.links, link)
			}
			return
		}
	}
}
