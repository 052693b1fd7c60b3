package outputs

import (
	"fmt"
	"hash/fnv"
	"io"
	"strings"

	"github.com/millrace/millrace/dsl"
)

// keyHash returns a hash of the expressions behind the key of a sink's windows, or "" if it has none.
func keyHash(sink *dsl.Node) string {
	if len(sink.Dating.Windows) == 0 {
		return ""
	}
	n := sink.Dating.Windows[0]
	h, seen := fnv.New64a(), map[origin]bool{}
	for _, column := range n.Op.Key[0] {
		describe(h, seen, n.Inputs[0], column, true)
	}
	return fmt.Sprintf("%016x", h.Sum64())
}

// origin is a column of a component's rows.
type origin struct {
	node   *dsl.Node
	column string
}

// describe writes where a column of an input comes from. It names a source's column only if that is the key itself,
// since an expression already has the name.
func describe(w io.Writer, seen map[origin]bool, input []dsl.Edge, column string, isKey bool) {
	for _, e := range input {
		n := e.From
		if seen[origin{n, column}] {
			continue
		}
		seen[origin{n, column}] = true
		if n != nil && n.Kind == dsl.Operator {
			describeOutput(w, seen, n, column, isKey)
		} else if isKey {
			fmt.Fprintf(w, "%q\n", column)
		}
	}
}

func describeOutput(w io.Writer, seen map[origin]bool, n *dsl.Node, column string, isKey bool) {
	if n.Op.PassesThrough {
		describe(w, seen, n.Inputs[0], column, isKey)
		return
	}
	for i, through := range n.Op.Through {
		if from, passes := through[column]; passes {
			describe(w, seen, n.Inputs[i], from, isKey || from != column)
			return
		}
	}
	if n.Op.Key != nil && len(n.Inputs) == 1 && n.Inputs[0][0].Schema().Index(column) >= 0 { // its own key
		describe(w, seen, n.Inputs[0], column, isKey)
	}
	for _, note := range n.Op.Notes {
		text, computes := strings.CutPrefix(note.Text, column+": ")
		if !computes {
			continue
		}
		fmt.Fprintf(w, "%q in %q\n", text, note.Zone)
		for _, read := range n.Inputs[0][0].Schema().Names() {
			if strings.Contains(text, read) {
				describe(w, seen, n.Inputs[0], read, false)
			}
		}
	}
}
