package dsl

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/operators/spec"
)

// SameExpansion reports whether two pipelines have the same text once $use, $with and << are resolved. It ignores comments,
// layout, tests, the order of keys that have fixed names, and the values of environment variables.
func (g *Graph) SameExpansion(other *Graph) bool { return g.expansion == other.expansion }

// hashExpansion returns what SameExpansion compares, from a checked tree.
func hashExpansion(root *tree) (sum [sha256.Size]byte) {
	h := sha256.New()
	root.without("tests").hash(h)
	h.Sum(sum[:0])
	return sum
}

func (t *tree) hash(w io.Writer) {
	fmt.Fprintf(w, "%d %q %d %d,", t.shape, cmp.Or(t.source, t.text), len(t.entries), len(t.items))
	entries := t.entries
	if t.unordered {
		entries = slices.SortedFunc(slices.Values(entries), func(a, b member) int { return strings.Compare(a.key, b.key) })
	}
	for _, m := range entries {
		fmt.Fprintf(w, "%q", m.key)
		m.value.hash(w)
	}
	for _, item := range t.items {
		item.hash(w)
	}
}

// expandedExcerpts is excerpts for a tree that takes values from elsewhere, and so cannot be cut from one text.
func expandedExcerpts(root *tree, secrets []*tree) map[spec.Pos]string {
	hidden := map[spec.Pos]bool{}
	for _, secret := range secrets {
		secret.each(func(t *tree) { hidden[t.written] = t.shape == isScalar && t.written.Line > 0 }) // a default is in no file
	}
	all := map[spec.Pos]string{}
	for _, m := range root.components() {
		text, _ := encodeYAML((&tree{shape: isMapping, entries: []member{m}}).node(hidden)) // any tree can be written
		all[m.pos] = strings.ReplaceAll(strings.TrimSuffix(string(text), "\n"), "'***'", "***")
	}
	return all
}

// node returns YAML that gives the same tree. It has *** for the values that are written at the hidden positions.
func (t *tree) node(hidden map[spec.Pos]bool) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode}
	switch text := cmp.Or(t.source, escapeVariables(t.text)); {
	case hidden[t.written]:
		n.Value = "***"
	case t.shape == isNull:
		n.Value = cmp.Or(text, "~")
	case t.shape == isScalar && t.plain && !slices.Contains([]string{"", "~", "null", "Null", "NULL"}, text):
		n.Value = text
	case t.shape == isScalar:
		n.Value, n.Style = text, yaml.SingleQuotedStyle
		if strings.Contains(text, "\n") && text == strings.TrimLeft(text, " \t\n") {
			n.Style = yaml.LiteralStyle
		} else if strings.Contains(text, "\n") { // the library indents such a block wrongly
			n.Style = yaml.DoubleQuotedStyle
		}
	case t.shape == isList:
		n.Kind = yaml.SequenceNode
	default:
		n.Kind = yaml.MappingNode
	}
	if t.flow {
		n.Style = yaml.FlowStyle
	}
	for _, m := range t.entries {
		yamlAdd(n, m.key, m.value.node(hidden))
	}
	for _, item := range t.items {
		n.Content = append(n.Content, item.node(hidden))
	}
	return n
}

// escapeVariables returns text in which nothing is substituted.
func escapeVariables(text string) string {
	return variableForm.ReplaceAllStringFunc(text, func(form string) string { return "${" + form[1:] + "}" })
}

func encodeYAML(n *yaml.Node) ([]byte, error) {
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(n), encoder.Close())
	return out.Bytes(), err
}
