package outputs

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/operator"
)

// withoutRules removes the rules of late calls from a definition. They do not change what a value means.
var withoutRules = strings.NewReplacer(" #"+string(operator.Masked), "", " #"+string(operator.Accepted), "")

// Redefines reports whether a column is known to be computed in another way than for an earlier Encoding.
func (e *Encoding) Redefines(column string, earlier *Encoding) bool {
	now, was := e.Definitions[column], earlier.Definitions[column]
	return now != was && now != "" && was != ""
}

// definitionsOf returns the Encoding.Definitions of a sink, by the nearest aggregates before it.
func definitionsOf(g *dsl.Graph, sink *dsl.Node) map[string]string {
	hashes, reached := map[string]string{}, map[*dsl.Node]bool{sink: true}
	for _, n := range slices.Backward(g.Nodes) {
		if !reached[n] {
			continue
		}
		texts := definitionsBy(n)
		for name, text := range texts {
			hashes[name] = fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(withoutRules.Replace(text))))
		}
		for _, e := range slices.Concat(n.Inputs...) {
			reached[e.From] = reached[e.From] || texts == nil
		}
	}
	maps.DeleteFunc(hashes, func(name, _ string) bool { return sink.Schema.Index(name) < 0 })
	return hashes
}

// definitionsBy returns the definitions of a node that is an operator.Definer, and otherwise nil.
func definitionsBy(n *dsl.Node) map[string]string {
	if n.Op == nil || n.Op.Key == nil {
		return nil
	}
	op, err := n.Op.New()
	if definer, ok := op.(operator.Definer); ok && err == nil {
		return definer.Definitions()
	}
	return nil
}
