package dsl

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/operators/spec"
)

// The keys that take values from elsewhere. In quotes they are ordinary names.
const (
	mergeKey = "<<"
	useKey   = "$use"
	withKey  = "$with"
)

// extensionPrefix begins the top-level keys that a pipeline ignores.
const extensionPrefix = "x-"

// maxUseDepth bounds a chain of values that use each other. Real chains have two or three links.
const maxUseDepth = 16

// A scope is the pipeline's own file, or another as one $use sees it.
//
// The builder resolves $use, $with and << while it makes the tree, so no later pass knows of them:
//
//  1. Each use builds its own tree, whose positions lead back to that $use.
//  2. A value that another key replaces is never built, so its variables need no values.
//  3. The values of $with replace their variables before the environment's do. So they are text of the file, and a
//     variable within them stays secret.
type scope struct {
	*file
	doc    *document
	parent *scope // nil for the pipeline's own file
	target string // the file and the value in it, as PATH#KEYS

	with    map[string]argument
	reached map[*document]bool // the files to which with has applied
}

// placed is a YAML value in its scope.
type placed struct {
	*yaml.Node
	in *scope
}

func (v placed) pos() spec.Pos { return v.in.pos(v.Line, v.Column) }

// pair is one key of a mapping, before its value is built.
type pair struct {
	key   *yaml.Node
	value placed
	flow  bool // it is written inside braces
}

func (p pair) name() string  { return cmp.Or(p.key.Alias, p.key).Value }
func (p pair) pos() spec.Pos { return p.value.in.pos(p.key.Line, p.key.Column) }

// directive returns the key if it is one of those that take values from elsewhere, and otherwise "".
func (p pair) directive() string {
	key := cmp.Or(p.key.Alias, p.key)
	switch {
	case key.Tag == "!!merge":
		return mergeKey
	case key.Style == 0 && isDirective(key.Value):
		return key.Value
	}
	return ""
}

func isDirective(key string) bool { return key == mergeKey || key == useKey || key == withKey }

// pairs returns the keys of a mapping as they are written.
func (v placed) pairs() (all []pair) {
	if v.Kind != yaml.MappingNode {
		return nil
	}
	for two := range slices.Chunk(v.Content, 2) {
		all = append(all, pair{two[0], placed{two[1], v.in}, v.Style&yaml.FlowStyle != 0})
	}
	return all
}

// resolve returns the value that v stands for and, if that is a mapping, its keys. It reports a failure, and then
// returns no node.
func (b *builder) resolve(v placed, depth int) (placed, []pair) {
	v.Node = cmp.Or(v.Alias, v.Node)
	written := v.pairs()
	directives := map[string]pair{}
	for _, p := range written {
		if _, twice := directives[p.directive()]; twice {
			b.fail(p.pos(), "duplicate-key", "%s appears twice in this mapping", p.directive()).Hint =
				"merge several mappings with <<: [*one, {$use: FILE}]"
			return placed{}, nil
		} else if p.directive() != "" {
			directives[p.directive()] = p
		}
	}
	if len(directives) == 0 {
		return v, written
	}
	b.f.expanded = true
	with, hasWith := directives[withKey]
	if _, hasUse := directives[useKey]; hasWith && !hasUse {
		b.fail(with.pos(), "use", "$with needs $use beside it").Hint = `write "$with" in quotes if it is a name`
		return placed{}, nil
	}
	var m merger
	for _, p := range written {
		switch p.directive() {
		case "":
			m.replace(p)
		case mergeKey:
			if !b.merge(&m, p.value, depth+1) {
				return placed{}, nil
			}
		case useKey:
			used, pairs := b.use(p, with, depth)
			switch {
			case used.Node == nil:
				return placed{}, nil
			case used.Kind == yaml.MappingNode:
				v = used
				m.inherit(pairs)
			case len(written) > len(directives) || directives[mergeKey].key != nil:
				b.fail(p.pos(), "use", "the value at %s is not a mapping, so $use takes no other keys than $with", used.pos())
				return placed{}, nil
			default:
				return used, nil
			}
		}
	}
	return v, m.pairs
}

// follow is resolve for a value that another refers to. It counts against the limits, since a few references can
// stand for many.
func (b *builder) follow(v placed, depth int) (placed, []pair) {
	if !b.spend(v.pos(), 1, 0, depth) {
		return placed{}, nil
	}
	to, pairs := b.resolve(v, depth)
	if !b.spend(v.pos(), len(pairs), 0, depth) {
		return placed{}, nil
	}
	return to, pairs
}

// merge adds the keys of the value of <<, which is a mapping or a list of them.
func (b *builder) merge(m *merger, v placed, depth int) bool {
	items := []*yaml.Node{v.Node}
	if list := cmp.Or(v.Alias, v.Node); list.Kind == yaml.SequenceNode {
		items = list.Content
	}
	for _, n := range items {
		item := placed{n, v.in}
		merged, pairs := b.follow(item, depth)
		if merged.Node == nil {
			return false
		}
		if merged.Kind != yaml.MappingNode {
			b.fail(item.pos(), "merge-key", "<< takes a mapping, or a list of mappings").Hint = `write <<: *NAME, or "<<" in quotes if it is a name`
			return false
		}
		m.inherit(pairs)
	}
	return true
}

// use resolves the value that a $use names. with has no key if the mapping has no $with.
func (b *builder) use(use, with pair, depth int) (placed, []pair) {
	from, at := use.value.in, use.pos()
	named := cmp.Or(use.value.Alias, use.value.Node)
	if named.Kind != yaml.ScalarNode || named.Tag == "!!null" || named.Value == "" {
		b.fail(at, "use", "$use takes a file, or a value in one").Hint = `write $use: 'FILE#KEY', or "$use" in quotes if it is a name`
		return placed{}, nil
	}
	if variableForm.MatchString(named.Value) {
		b.fail(at, "use", "$use cannot have a variable").Hint = "name the file itself, and pass what differs in $with"
		return placed{}, nil
	}
	path, keys, _ := strings.Cut(named.Value, "#")
	switch {
	case path == "":
		path = from.name
	case !filepath.IsAbs(path):
		path = filepath.Join(filepath.Dir(from.name), path)
	}
	path = filepath.Clean(path)
	s := &scope{parent: from, target: path + "#" + keys}
	if !b.checkChain(s, at) || with.key != nil && !b.readArguments(s, with.value, depth+1) {
		return placed{}, nil
	}
	if s.doc = b.open(path, at); s.doc == nil {
		return placed{}, nil
	}
	s.file = &file{name: path, lines: s.doc.lines, usedAt: &at, reading: b.f.reading}
	for outer := s; outer != nil; outer = outer.parent {
		if outer.with != nil {
			outer.reached[s.doc] = true
		}
	}
	v := placed{s.doc.root, s}
	for key := range strings.FieldsFuncSeq(keys, func(r rune) bool { return r == '.' }) {
		if v = b.member(v, key, at, depth); v.Node == nil {
			return placed{}, nil
		}
	}
	return b.follow(v, depth)
}

// checkChain reports a new scope that closes a cycle, or makes its chain too long.
func (b *builder) checkChain(s *scope, at spec.Pos) bool {
	chain := []string{strings.TrimSuffix(s.target, "#")}
	for outer := s.parent; outer != nil; outer = outer.parent {
		chain = slices.Insert(chain, 0, strings.TrimSuffix(outer.target, "#"))
		if outer.target == s.target {
			b.fail(at, "use-cycle", "a value uses itself: %s", strings.Join(chain, " -> "))
			return false
		}
	}
	if len(chain)-1 > maxUseDepth {
		b.fail(at, "too-deep", "$use leads through more than %d values here", maxUseDepth)
		return false
	}
	return true
}

// member returns the value of a key for the $use at a position, or reports that there is none.
func (b *builder) member(v placed, key string, at spec.Pos, depth int) placed {
	v.Node = cmp.Or(v.Alias, v.Node)
	found := b.index(v)[key] // the mapping's own $use may be the one that asks
	if len(found) > 1 {
		b.fail(v.in.pos(found[1].key.Line, found[1].key.Column), "duplicate-key", "%q appears twice in this mapping, first on line %d", key, found[0].key.Line)
		return placed{}
	} else if len(found) == 1 {
		return placed{found[0].value.Node, v.in}
	}
	whole, pairs := b.follow(v, depth)
	var names []string
	for _, p := range pairs {
		if p.name() == key {
			return p.value
		}
		names = append(names, p.name())
	}
	if whole.Node != nil {
		e := b.fail(at, "use", "the value at %s has no key %q", whole.pos(), key)
		e.Hint = spec.DidYouMean(key, names)
		if strings.Contains(key, "/") {
			e.Hint = "put dots between keys, as in #sources.usage"
		}
	}
	return placed{}
}

// index returns the keys that are written in a mapping, by name. Their scope is that of the first call.
func (b *builder) index(v placed) map[string][]pair {
	if b.indexes[v.Node] == nil {
		byName := map[string][]pair{}
		for _, p := range v.pairs() {
			byName[p.name()] = append(byName[p.name()], p)
		}
		b.indexes[v.Node] = byName
	}
	return b.indexes[v.Node]
}

// fail records an error that leaves a hole in the tree. Checking such a tree would only add confusing errors.
func (b *builder) fail(p spec.Pos, rule, format string, args ...any) *spec.Error {
	b.f.incomplete = true
	return b.f.errorf(p, rule, format, args...)
}

// merger collects the keys of a mapping that takes some from other mappings. Its own keys win, and then the earlier
// mappings. A key stays where it first appears, since the order of columns matters.
type merger struct {
	pairs     []pair
	taken     map[string]bool
	inherited map[string]int // indexes into pairs
}

// replace adds a key of the mapping itself. It keeps duplicates, for the builder to report.
func (m *merger) replace(p pair) {
	if i, ok := m.inherited[p.name()]; ok {
		m.pairs[i] = p
		delete(m.inherited, p.name())
		return
	}
	m.pairs = append(m.pairs, p)
	m.take(p.name())
}

// inherit adds those keys of another mapping that are new.
func (m *merger) inherit(pairs []pair) {
	for _, p := range slices.DeleteFunc(pairs, func(p pair) bool { return m.taken[p.name()] }) {
		m.take(p.name())
		m.inherited[p.name()] = len(m.pairs)
		m.pairs = append(m.pairs, p)
	}
}

func (m *merger) take(name string) {
	if m.taken == nil {
		m.taken, m.inherited = map[string]bool{}, map[string]int{}
	}
	m.taken[name] = true
}
