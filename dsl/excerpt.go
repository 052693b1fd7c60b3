package dsl

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/millrace/millrace/operators/spec"
)

// YAML returns a node's definition as written, beginning on the line of n.Pos and without its
// indentation. Variables are not expanded, and secrets appear as ***. An implicit operator has the
// definition of the node that it serves. If the pipeline has $use, << or x- keys, definitions are expanded and lack comments.
func (g *Graph) YAML(n *Node) string { return g.excerpts[n.Pos] }

// masked overwrites the runes of a secret, which keeps all positions valid. YAML forbids it.
const masked = '\x00'

var maskedRun = regexp.MustCompile(`\x00+( +\x00+)*`)

// excerpter cuts a file into its nodes. The YAML library reports where a value begins but not
// where it ends, so a value is taken to reach to the next key outside it.
type excerpter struct {
	text  []rune
	lines []int // where each line begins
	keys  []int // where each key begins, ascending
}

// excerpts returns the definitions in a valid file, by the position of the node's name.
func excerpts(text []byte, root *tree, secrets []*tree) map[spec.Pos]string {
	e := excerpter{text: []rune(strings.ReplaceAll(string(text), "\r\n", "\n")), lines: []int{0}}
	for i, r := range e.text {
		if strings.ContainsRune("\n\r\u0085\u2028\u2029", r) { // the library counts them all
			e.lines = append(e.lines, i+1)
		}
	}
	e.keys = e.keysIn(root)
	slices.Sort(e.keys)
	for _, secret := range secrets {
		secret.each(e.mask)
	}
	all := map[spec.Pos]string{}
	for _, m := range root.components() {
		all[m.pos] = e.cut(m)
	}
	return all
}

// components returns the sources, operators and sinks of a pipeline.
func (t *tree) components() (all []member) {
	for _, k := range []Kind{Source, Operator, Sink} {
		if section := t.get(k.String() + "s"); section != nil {
			all = append(all, section.entries...)
		}
	}
	return all
}

func (e *excerpter) index(p spec.Pos) int {
	return min(e.lines[min(max(p.Line, 1), len(e.lines))-1]+max(p.Col, 1)-1, len(e.text))
}

func (e *excerpter) keysIn(t *tree) (keys []int) {
	t.each(func(t *tree) {
		for _, m := range t.entries {
			keys = append(keys, e.index(m.pos))
		}
	})
	return keys
}

func (e *excerpter) nextKey(after int) int {
	if i, _ := slices.BinarySearch(e.keys, after+1); i < len(e.keys) {
		return e.keys[i]
	}
	return len(e.text)
}

// mask overwrites a scalar. If it has an anchor, escapes or line breaks, everything up to the
// next key goes with it.
func (e *excerpter) mask(t *tree) {
	if t.shape != isScalar || t.written.Line == 0 { // a default is not in the file
		return
	}
	from, value := e.index(t.written), cmp.Or(t.source, t.text)
	span := e.text[from:e.nextKey(from)]
	for _, form := range []string{value, `"` + value + `"`, `'` + value + `'`} {
		if n := utf8.RuneCountInString(form); t.plain == (form == value) && n <= len(span) && string(span[:n]) == form {
			span = span[:n]
		}
	}
	for i, r := range span {
		if !unicode.IsSpace(r) {
			span[i] = masked
		}
	}
}

func (e *excerpter) cut(m member) string {
	from := e.index(m.pos)
	to := e.nextKey(slices.Max(append(e.keysIn(m.value), from)))
	lines := strings.Split(maskedRun.ReplaceAllString(string(e.text[from:to]), "***"), "\n")
	indent, end := strings.Repeat(" ", m.pos.Col-1), 0
	for i, line := range lines {
		lines[i] = strings.TrimRight(strings.TrimPrefix(line, indent), " \t")
		if lines[i] != "" && lines[i][0] != '#' { // a trailing comment introduces the next node
			end = i + 1
		}
	}
	return strings.Join(lines[:end], "\n")
}

// each calls visit for t and every value within it.
func (t *tree) each(visit func(*tree)) {
	visit(t)
	for _, m := range t.entries {
		m.value.each(visit)
	}
	for _, item := range t.items {
		item.each(visit)
	}
}
