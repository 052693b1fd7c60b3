package scaffold

import (
	_ "embed"
	"strings"

	"github.com/millrace/millrace/internal/query/infer"
)

//go:embed tables.tmpl
var tables string

// table is one source of tables.tmpl, with the names of its components.
type table struct {
	*plan
	Node, Sink string
}

// Tables is like Pipeline for several tables of a database, and prints the rows of each.
func Tables(name string, sources []*infer.Source) (string, error) {
	taken := map[string]bool{"errors": true}
	unique := func(name string) string {
		name = nodeName(name)
		for taken[name] {
			name += "_"
		}
		taken[name] = true
		return name
	}
	var all, renamed []*table
	for _, s := range sources {
		all = append(all, &table{plan: newPlan(name, s), Node: unique(s.Name)})
	}
	for _, t := range all {
		t.Rows, t.Sink = t.Node, unique("print_"+t.Node)
		if t.Change != "" {
			t.Rows, renamed = unique("renamed_"+t.Node), append(renamed, t)
		}
	}
	return render(tables, map[string]any{"Name": name, "Tables": all, "Renamed": renamed}, sources[0])
}

// nodeName returns a name for a component that resembles text.
func nodeName(text string) string {
	name := strings.ReplaceAll(Name(text), "-", "_")
	if name[0] < 'a' {
		return "table_" + name
	}
	return name
}
