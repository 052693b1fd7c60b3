package dsl

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/internal/sql/translate"
	"github.com/millrace/millrace/operators/spec"
)

// A rewriter replaces the queries in a pipeline file with their parts. The engine gets the same graph from the result.
type rewriter struct {
	g    *Graph
	top  *yaml.Node
	errs spec.Errors
}

// withParts returns the file of a graph with each query replaced by its parts.
func withParts(g *Graph) ([]byte, error) {
	if g.text == nil {
		return nil, errors.New("the graph was not read from a pipeline file")
	}
	queries := where(g.Nodes, (*Node).isQuery)
	if len(queries) == 0 {
		return g.text, nil
	}
	doc, err := decodeNode(yaml.NewDecoder(bytes.NewReader(translateJSONEscapes(g.text))))
	if err != nil {
		return nil, err
	}
	doc = unshared(doc)
	w := &rewriter{g: g, top: doc.Content[0]}
	for _, n := range queries {
		w.replace(n.query)
	}
	if w.errs != nil {
		return nil, w.errs
	}
	return encodeYAML(doc)
}

// unshared returns a copy of n without aliases, in styles that the library writes back with the same value.
func unshared(n *yaml.Node) *yaml.Node {
	c := *cmp.Or(n.Alias, n)
	c.Anchor, c.Content = "", slices.Clone(c.Content)
	for i, child := range c.Content {
		c.Content[i] = unshared(child)
	}
	switch {
	case c.Style&yaml.FoldedStyle != 0:
		c.Style = yaml.LiteralStyle
	case c.Tag == "!!null" && c.Value == "":
		c.Value = "~"
	case c.Tag == "!!timestamp":
		c.Tag = "!!str"
	}
	return &c
}

func (w *rewriter) replace(q *query) {
	operators, sources := yamlGet(w.top, "operators"), yamlGet(w.top, "sources")
	for pair := range slices.Chunk(slices.Concat(operators.Content, yamlGet(w.top, "sinks").Content), 2) {
		if from := yamlGet(pair[1], "from"); from != nil {
			w.redirect(from, q)
		}
	}
	written := yamlGet(operators, q.name)
	at := slices.Index(operators.Content, written) - 1
	var parts []*yaml.Node
	for _, n := range q.parts {
		if n.Kind == Source {
			yamlAdd(sources, n.Name, w.part(n, written))
			w.giveRow(n.Name)
		} else {
			parts = append(parts, yamlText(n.Name), w.part(n, written))
		}
	}
	parts[0].HeadComment = operators.Content[at].HeadComment
	operators.Style, operators.Content = 0, slices.Replace(operators.Content, at, at+2, parts...)
}

// redirect makes a `from` name the side outputs of a query's parts instead of the query's.
func (w *rewriter) redirect(from *yaml.Node, q *query) {
	if port, ok := strings.CutPrefix(w.expanded(from.Value, false), q.name+"."); ok {
		edges, _ := q.output(port) // the file is valid
		*from = *yamlNames(edgeNames(edges))
		return
	}
	var content []*yaml.Node
	for _, item := range from.Content {
		w.redirect(item, q)
		if item.Kind == yaml.SequenceNode && from.Kind == yaml.SequenceNode {
			content = append(content, item.Content...)
		} else {
			content = append(content, item)
		}
	}
	from.Content = content
}

// part returns the definition of a part. written is that of its query.
func (w *rewriter) part(n *Node, written *yaml.Node) *yaml.Node {
	def := &yaml.Node{Kind: yaml.MappingNode}
	if n.part.inputs != nil {
		from := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
		for i, input := range n.part.inputs {
			yamlAdd(from, input, yamlText(n.part.From[i]))
		}
		yamlAdd(def, "from", from)
	} else if n.Kind == Operator {
		yamlAdd(def, "from", yamlNames(n.part.From))
	}
	yamlAdd(def, n.Verb, w.value(n, n.part.Config))
	if n.Was != "" {
		yamlAdd(def, "was", yamlText(n.Was))
	}
	for _, key := range []string{"on_error", "parallelism", "description"} {
		if value := yamlGet(written, key); value != nil && n.Kind.HasKey(key) && (key != "description" || n.isQuery()) {
			yamlAdd(def, key, value)
		}
	}
	return def
}

func (w *rewriter) value(n *Node, v sql.Value) *yaml.Node {
	out := &yaml.Node{Kind: yaml.MappingNode}
	switch v := v.(type) {
	case string:
		return w.text(n, translate.Text{Code: v})
	case translate.Text:
		return w.text(n, v)
	case sql.List:
		out.Kind, out.Style = yaml.SequenceNode, yaml.FlowStyle
		for _, item := range v {
			out.Content = append(out.Content, w.value(n, item))
		}
	case sql.Mapping:
		for _, e := range v {
			if e.Value != nil {
				yamlAdd(out, e.Key, w.value(n, e.Value))
			}
		}
	}
	return out
}

// text returns a scalar whose variables expand to the code. It reports one that cannot be written so.
func (w *rewriter) text(n *Node, text translate.Text) *yaml.Node {
	written := cmp.Or(text.Shown, escapeVariables(text.Code))
	if text.Derived || w.expanded(written, true) != text.Code && w.expanded(written, false) != text.Code {
		at := spanOf(text, n.part.Span)
		e := spec.Errorf(n.query.locate(at.From), "environment", "other operators cannot express how %s depends on its variable", n.query.statement.Quote(at))
		e.Hint = "write the value into the query first"
		w.errs = append(w.errs, e)
	}
	return yamlText(written)
}

// expanded returns what a file makes of a scalar.
func (w *rewriter) expanded(text string, isExpression bool) string {
	f := newFile("", nil, Catalog{Getenv: w.g.getenv, files: w.g.files})
	t := &tree{shape: isScalar, text: text, locate: func(int) spec.Pos { return spec.Pos{} }}
	f.substitute(t)
	if isExpression && t.source != "" {
		f.literals(t)
	}
	return t.text
}

// giveRow gives each test the row of a query's own source; see testReader.addOwnRows.
func (w *rewriter) giveRow(source string) {
	tests := yamlGet(w.top, "tests")
	if tests == nil {
		return
	}
	for _, test := range tests.Content {
		steps := yamlGet(test, "steps")
		first := max(0, slices.IndexFunc(steps.Content, func(step *yaml.Node) bool { return yamlGet(step, "crash") == nil }))
		if yamlGet(steps.Content[first], "in") == nil {
			steps.Content = slices.Insert(steps.Content, first, w.value(nil, sql.Mapping{{Key: "in", Value: sql.Mapping{}}}))
		}
		yamlAdd(yamlGet(steps.Content[first], "in"), source, w.value(nil, sql.List{sql.Mapping{{Key: oneRowColumn, Value: "0"}}}))
	}
}

// yamlGet returns the value of a key, or nil.
func yamlGet(mapping *yaml.Node, key string) *yaml.Node {
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Value == key {
			return pair[1]
		}
	}
	return nil
}

func yamlAdd(mapping *yaml.Node, key string, value *yaml.Node) {
	mapping.Content = append(mapping.Content, yamlText(key), value)
}

// yamlText returns a scalar, in quotes only where it needs them.
func yamlText(text string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
	if _, err := strconv.Atoi(text); err == nil || text == "true" || text == "false" {
		n.Tag = ""
	}
	if strings.ContainsFunc(text, invisible) || strings.Contains(text, "\n") || isDirective(text) {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

func yamlNames(names []string) *yaml.Node {
	if len(names) == 1 {
		return yamlText(names[0])
	}
	list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, name := range names {
		list.Content = append(list.Content, yamlText(name))
	}
	return list
}
