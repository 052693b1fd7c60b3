package dsl

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/operators/spec"
)

// shape is the kind of a YAML value.
type shape uint8

const (
	isNull shape = iota
	isScalar
	isMapping
	isList
)

func (s shape) String() string {
	return [...]string{"nothing", "a single value", "a mapping", "a list"}[s]
}

// tree is a YAML value with its position, the only view of the file that the rest of the package
// uses. Aliases, used values and variables are expanded; duplicate keys are reported and removed.
type tree struct {
	shape   shape
	pos     spec.Pos
	written spec.Pos // differs from pos for an alias: where its anchor is
	text    string   // of a scalar
	plain   bool     // a scalar without quotes or block
	flow    bool     // a mapping or list in braces
	cut     bool     // a plain scalar directly followed by a comment
	tag     string   // an explicit tag, as written
	bad     bool     // contains a reported error, so further checks skip it
	lowered bool     // a scalar that comes from a query, whose variables are literals already
	entries []member
	items   []*tree
	locate  func(int) spec.Pos // of a scalar

	// For a scalar with environment variables: the unexpanded text, its positions and the variables.
	source    string
	sourceAt  func(int) spec.Pos
	variables []variable
	current   func() string // see spec.Value.Current

	template  *tree // of a scalar with variables that $with sets: its text before that; see quoteArguments
	unordered bool  // a mapping whose keys have fixed names, so that their order means nothing
}

// member is one key of a mapping.
type member struct {
	key   string
	pos   spec.Pos
	value *tree
}

// get returns the value of a key, or nil.
func (t *tree) get(key string) *tree {
	for _, m := range t.entries {
		if m.key == key {
			return m.value
		}
	}
	return nil
}

// without returns a copy of a mapping that lacks some keys.
func (t *tree) without(keys ...string) *tree {
	rest := *t
	rest.entries = slices.DeleteFunc(slices.Clone(t.entries), func(m member) bool { return slices.Contains(keys, m.key) })
	return &rest
}

// parseTree parses a pipeline's file, and those that it uses. On failure it records why and returns nil.
func parseTree(f *file, text []byte) *tree {
	t := buildTree(f, text)
	if t == nil || f.incomplete {
		return nil
	}
	if !f.partial { // its sinks may have had the variables
		f.checkArguments()
	}
	return t
}

// buildTree is parseTree that also returns a tree with holes, where a $use has failed.
func buildTree(f *file, text []byte) *tree {
	if !f.checkText(text) {
		return nil
	}
	doc := &document{path: filepath.Clean(f.name), root: parseYAML(f, text), text: text, lines: f.lines}
	if doc.root == nil {
		return nil
	}
	b := builder{f: f, left: maxValues, textLeft: maxTextBytes, filesLeft: maxTextBytes,
		documents: map[string]*document{doc.path: doc}, indexes: map[*yaml.Node]map[string][]pair{}}
	t := b.build(placed{doc.root, &scope{file: f, doc: doc, target: doc.path + "#"}}, 1)
	if b.refused {
		return nil
	}
	return t
}

// parseYAML parses a file's single YAML document. On failure it records why and returns nil.
func parseYAML(f *file, text []byte) *yaml.Node {
	decoder := yaml.NewDecoder(bytes.NewReader(translateJSONEscapes(text)))
	doc, err := decodeNode(decoder)
	if errors.Is(err, io.EOF) {
		f.reportEmpty()
		return nil
	} else if err != nil {
		f.explainYAML(err)
		return nil
	}
	if next, err := decodeNode(decoder); err == nil {
		f.errorf(f.pos(next.Line, max(next.Column, 1)), "one-document", "a second YAML document begins here").Hint = "put each pipeline in its own file"
		return nil
	} else if !errors.Is(err, io.EOF) {
		f.explainYAML(err)
		return nil
	}
	if len(doc.Content) == 0 {
		f.reportEmpty()
		return nil
	}
	return doc.Content[0]
}

func (f *file) reportEmpty() {
	e := f.errorf(f.pos(1, 1), "empty", "the file is empty")
	if f.usedAt == nil {
		e.Hint = "a pipeline begins with `pipeline: <name>`"
	}
}

// decodeNode decodes one document. The library panics on some malformed input, which must not
// crash the process.
func decodeNode(d *yaml.Decoder) (doc *yaml.Node, err error) {
	defer func() {
		if p := recover(); p != nil {
			doc, err = nil, errors.New("yaml: this cannot be read as YAML")
		}
	}()
	doc = new(yaml.Node)
	err = d.Decode(doc)
	return doc, err
}

// firstInvalid returns the position of the first invalid UTF-8 byte.
func (f *file) firstInvalid(text []byte) spec.Pos {
	line, col := 1, 1
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if r == utf8.RuneError && size == 1 {
			break
		}
		text, col = text[size:], col+1
		if r == '\n' {
			line, col = line+1, 1
		}
	}
	return f.pos(line, col)
}

// builder turns the library's nodes into a tree within the limits.
type builder struct {
	f         *file
	left      int // remaining budget of values
	textLeft  int // and of their bytes
	filesLeft int // and of the bytes of used files
	refused   bool

	documents map[string]*document // by path
	indexes   map[*yaml.Node]map[string][]pair
}

func (b *builder) build(v placed, depth int) *tree {
	t := &tree{pos: v.pos()}
	t.written = t.pos
	if !b.spend(t.pos, 1, len(v.Value), depth) {
		return t
	}
	if v.Kind == yaml.AliasNode {
		expanded := b.build(placed{v.Alias, v.in}, depth+1)
		expanded.pos = t.pos
		return expanded
	}
	n, pairs := b.resolve(v, depth)
	if n.Node == nil {
		return t
	} else if n.Kind != v.Kind { // the value of a $use
		return b.build(n, depth)
	}
	switch n.Kind {
	case yaml.MappingNode:
		t.pos = n.pos()
		t.shape, t.flow = isMapping, n.Style&yaml.FlowStyle != 0
		if depth == 1 {
			pairs = b.topLevel(pairs, v.in)
		}
		b.mapping(t, pairs, depth)
	case yaml.SequenceNode:
		t.shape, t.flow = isList, n.Style&yaml.FlowStyle != 0
		for _, item := range n.Content {
			if b.refused {
				break
			}
			child := b.build(placed{item, n.in}, depth+1)
			t.items = append(t.items, child)
			t.bad = t.bad || child.bad
		}
	case yaml.ScalarNode:
		b.scalar(t, n)
	}
	if n.Style&yaml.TaggedStyle != 0 {
		t.tag = n.Tag
	}
	return t
}

// topLevel returns those of a pipeline's keys that count.
func (b *builder) topLevel(pairs []pair, in *scope) []pair {
	kept := slices.DeleteFunc(pairs, func(p pair) bool { return strings.HasPrefix(p.name(), extensionPrefix) })
	b.f.expanded = b.f.expanded || len(kept) < len(pairs)
	if b.f.partial {
		b.f.hadSinks = slices.ContainsFunc(kept, func(p pair) bool { return p.name() == "sinks" })
		return replaceSinks(kept, in)
	}
	return kept
}

// spend takes values and bytes of text from the budgets, and reports whether the file is still within the limits.
func (b *builder) spend(p spec.Pos, values, textBytes, depth int) bool {
	b.left, b.textLeft = b.left-values, b.textLeft-textBytes
	if b.left < 0 || b.textLeft < 0 || depth > maxDepth {
		b.reject(p, depth)
	}
	return !b.refused
}

// reject reports once that the file is beyond the limits.
func (b *builder) reject(p spec.Pos, depth int) {
	if b.refused {
		return
	}
	b.refused = true
	if depth > maxDepth {
		b.f.errorf(p, "too-deep", "values are nested deeper than %d levels here", maxDepth)
		return
	}
	repeated := "aliases"
	if b.f.expanded {
		repeated = "aliases and used values"
	}
	if b.textLeft < 0 {
		b.f.errorf(p, "too-large", "the file has more than %d bytes of text, %s counted at each use", maxTextBytes, repeated)
		return
	}
	b.f.errorf(p, "too-many-values", "the file has more than %d values, %s counted at each use", maxValues, repeated)
}

func (b *builder) mapping(t *tree, pairs []pair, depth int) {
	first := map[string]spec.Pos{}
	for _, written := range pairs {
		if b.refused {
			break
		}
		key, p := cmp.Or(written.key.Alias, written.key), written.pos()
		switch b.textLeft -= 1 + len(key.Value); {
		case b.textLeft < 0:
			b.reject(p, depth)
			continue
		case key.Kind != yaml.ScalarNode:
			b.f.errorf(p, "key", "a key must be a single word, not %s", map[yaml.Kind]shape{yaml.MappingNode: isMapping, yaml.SequenceNode: isList}[key.Kind])
			t.bad = true
			continue
		}
		if before, dup := first[key.Value]; dup {
			b.f.errorf(p, "duplicate-key", "%q appears twice in this mapping, first on line %d", key.Value, before.Line)
			continue
		}
		name := key.Value
		if at := strings.IndexFunc(name, invisible); at >= 0 && key.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) == 0 {
			r, _ := utf8.DecodeRuneInString(name[at:])
			b.f.reportInvisible(written.value.in.pos(p.Line, p.Col+utf8.RuneCountInString(name[:at])), r)
			name = strings.Join(strings.FieldsFunc(name, invisible), "")
		}
		first[key.Value] = p
		m := member{name, p, b.build(written.value, depth+1)}
		if written.flow && m.value.shape == isNull && b.afterComma(t, m) {
			continue
		}
		t.entries = append(t.entries, m)
		t.bad = t.bad || m.value.bad
	}
}

// maxRejoinedBytes bounds a value that afterComma puts together, since it reads it again for each part.
const maxRejoinedBytes = 4 << 10

// afterComma detects a value split at a comma: in `{a: max(x, y)}` YAML reads `y)` as a key
// without a value. It rejoins that key with the previous value, whose brackets are unbalanced.
func (b *builder) afterComma(t *tree, m member) bool {
	if len(t.entries) == 0 {
		return false
	}
	before := t.entries[len(t.entries)-1]
	v := before.value
	if v.bad && len(v.text) > maxRejoinedBytes {
		return true
	}
	if v.shape != isScalar || !v.plain || balanced(v.text) {
		return false
	}
	whole := v.text + ", " + m.key
	if hint := decimalHint(whole); hint != "" {
		b.f.errorf(v.pos, "unknown-type", "a comma ends the value inside {...}").Hint = hint
	} else if !v.bad {
		b.f.errorf(v.pos, "yaml-flow", "inside {...} YAML ends a value at the comma, so %s is only %q", before.key, v.text).Hint =
			"put this value in quotes, or write the mapping over several lines"
	}
	v.bad, t.bad = true, true
	v.text = whole
	return true
}

func (b *builder) scalar(t *tree, n placed) {
	t.plain = n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle|yaml.LiteralStyle|yaml.FoldedStyle) == 0
	if t.plain && n.Tag == "!!null" {
		t.shape, t.text = isNull, n.Value
		return
	}
	t.shape, t.text = isScalar, n.Value
	f := n.in.file
	t.locate = lazily(func() func(int) spec.Pos {
		if at := locator(f, n.Node); at != nil {
			return at
		}
		return func(int) spec.Pos { return f.pos(n.Line, n.Column) }
	})
	t.cut = t.plain && n.LineComment != ""
	if t.plain {
		f.checkInvisible(t)
	}
	if !n.in.doc.literal {
		b.insertArguments(t, n.in)
		if !b.refused { // else the variables of $with are still there, and would seem unset
			f.substitute(t)
		}
	}
}

// lazily defers building a locator until first use: most scalars never appear in a message.
func lazily(prepare func() func(int) spec.Pos) func(int) spec.Pos {
	var at func(int) spec.Pos
	return func(offset int) spec.Pos {
		if at == nil {
			at = prepare()
		}
		return at(offset)
	}
}
