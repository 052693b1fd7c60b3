package dsl

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// mermaid renders a Mermaid flowchart. Node ids are numbers, so names cannot be read as syntax.
func (d *description) mermaid() []byte {
	var b bytes.Buffer
	b.WriteString("flowchart LR\n")
	number := map[string]int{}
	nodes := foldParts(d.Nodes)
	for i, n := range nodes {
		if n.Kind != Sink.String() {
			number[n.Name] = i
		}
		open, shut := "[", "]"
		switch n.Kind {
		case Source.String():
			open, shut = "([", "])"
		case Sink.String():
			open, shut = "[/", "/]"
		}
		fmt.Fprintf(&b, "  n%d%s\"%s<br/><small>%s</small>\"%s\n", i, open, mermaidText(n.Name), mermaidText(n.Verb), shut)
	}
	if d.readsErrors() {
		b.WriteString("  errors{{\"errors\"}}\n")
	}
	for i, n := range nodes {
		for _, from := range n.From {
			name, port, _ := strings.Cut(from, ".")
			switch {
			case from == errorsName:
				fmt.Fprintf(&b, "  errors -.-> n%d\n", i)
			case port != "":
				fmt.Fprintf(&b, "  n%d -. %s .-> n%d\n", number[name], mermaidText(port), i)
			default:
				fmt.Fprintf(&b, "  n%d --> n%d\n", number[name], i)
			}
		}
	}
	return b.Bytes()
}

// foldParts returns the nodes with one for each query in place of its parts.
func foldParts(nodes []nodeDescription) (folded []nodeDescription) {
	queries := map[string]string{}  // by part
	inputs := map[string][]string{} // by query
	for _, n := range nodes {
		from := inputs[n.PartOf]
		for _, input := range n.From {
			name, _, _ := strings.Cut(input, ".")
			query := cmp.Or(queries[input], queries[name])
			if query != "" && queries[input] == "" { // a side output
				input = query + input[strings.LastIndexByte(input, '.'):]
			} else if query != "" {
				input = query
			}
			if (query == "" || query != n.PartOf) && !slices.Contains(from, input) {
				from = append(from, input)
			}
		}
		n.From = from
		if n.PartOf != "" {
			queries[n.Name], inputs[n.PartOf] = n.PartOf, from
			n.Verb = sqlVerb
		}
		if n.PartOf == "" || n.PartOf == n.Name {
			folded = append(folded, n)
		}
	}
	return folded
}

func (d *description) readsErrors() bool {
	return slices.ContainsFunc(d.Nodes, func(n nodeDescription) bool { return slices.Contains(n.From, errorsName) })
}

// mermaidText escapes s for a quoted Mermaid label.
func mermaidText(s string) string {
	return strings.NewReplacer(`"`, "#quot;", "<", "#lt;", ">", "#gt;").Replace(s)
}
