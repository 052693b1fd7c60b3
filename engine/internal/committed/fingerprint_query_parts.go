package committed

import (
	"fmt"
	"io"

	"github.com/millrace/millrace/dsl"
)

// PartHash returns a hash of the path from a SQL query's inputs to one of its parts, which are the operators that the
// query compiles to. If the names of two parts differ only in a number, the hash shows whether they have changed places.
// Nothing outside the query affects the hash.
func PartHash(part *dsl.Node) string { return hashInputs(part, map[*dsl.Node]string{}) }

func hashInputs(n *dsl.Node, known map[*dsl.Node]string) string {
	if known[n] != "" {
		return known[n]
	}
	known[n] = digest(func(w io.Writer) {
		for _, edges := range n.Inputs {
			for _, e := range edges {
				if from := e.From; from.PartOf != n.PartOf {
					fmt.Fprintf(w, "input %q\n", e)
				} else if from.Kind == dsl.Operator {
					fmt.Fprintf(w, "%q of %s\n", from.Verb, hashInputs(from, known))
					describeNotes(w, from.Op.Notes, "")
				}
			}
		}
	})
	return known[n]
}
