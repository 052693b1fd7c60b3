package lifecycle

import (
	"fmt"
	"slices"
	"testing"
)

// Law 2 for edits that need another column, or another type, of the rows that an operator holds. Each gets a
// branch of its own, since any sink of the operator would have made it store all columns.

// A scaled is a set that turns a number into a decimal. The model only counts such values.
type scaled struct {
	column, from string
	scale        int
}

func (s scaled) String() string {
	return fmt.Sprintf("set: {%s: 'decimal(%s, %d)'}", s.column, s.from, s.scale)
}

func (s scaled) apply(in ...relation) relation {
	return eachRow(in[0], append(slices.Clone(in[0].columns), column{s.column, other}), nil, func(r row) []row {
		return []row{r.with(s.column, r.values.get(s.from))}
	})
}

// readHeldColumn adds a function to a total behind an operator that holds rows.
func (d *drawer) readHeldColumn(edit int) {
	port, rows := d.addHolder(d.drawStream())
	total := d.addTotal(port, computed{name: "n", function: "count"})
	edited := total.verb.(aggregate)
	edited.compute = append(slices.Clone(edited.compute), computed{name: "more", function: "sum", argument: pick(d, rows.names(number)...)})
	total.edit, total.edited, total.rebuilds = edit, edited, total.name
}

// retypeHeldColumn changes the scale of a decimal in front of such an operator.
func (d *drawer) retypeHeldColumn(edit int) {
	port, at := d.drawStream(), len(d.pipeline.nodes)
	was := scaled{fmt.Sprint("d", at), pick(d, d.ports[port].names(number)...), 2}
	set := d.addNode(port, was)
	set.edit, set.edited = edit, scaled{was.column, was.from, 4}
	port, rows := d.addHolder(set.name)
	if !slices.Contains(rows.names(other), was.column) {
		panic(undetermined("the operator does not pass the column on"))
	}
	total := d.addTotal(port, computed{name: "n", function: "count", argument: was.column})
	d.pipeline.nodes[at].rebuilds = total.name
}

func (d *drawer) drawStream() string {
	return pick(d, slices.DeleteFunc(d.readable(), func(port string) bool { return d.ports[port].table })...)
}

func (d *drawer) addNode(port string, v verb) *node {
	d.pipeline.nodes = append(d.pipeline.nodes, node{name: fmt.Sprint("n", len(d.pipeline.nodes)+1), inputs: [][]string{{port}}, verb: v})
	return &d.pipeline.nodes[len(d.pipeline.nodes)-1]
}

// addHolder adds an operator that holds the rows of a stream, and returns its port and its results.
func (d *drawer) addHolder(port string) (string, relation) {
	defer func(ports model) { d.ports = ports }(d.ports)
	d.ports = d.model(len(d.history))
	n := d.newNode(pick(d, "dedup", "top", "aggregate", "join"), port)
	d.pipeline.nodes = append(d.pipeline.nodes, n)
	rows := d.model(len(d.history))[n.name]
	if rows.table || !rows.waits || len(rows.rows) > 150 {
		panic(undetermined("the operator holds no rows, or gives too many"))
	}
	return n.name, rows
}

func (d *drawer) addTotal(port string, c computed) *node {
	total := d.addNode(port, aggregate{compute: []computed{c}})
	d.addSink(total.name)
	return total
}

// namedAtOnce returns the totals whose rebuild half of the users ask for before any refusal. They name no
// operator in front of them.
func (s scenario) namedAtOnce(e edit) (names []string) {
	for _, n := range s.pipeline.nodes {
		if n.edit == int(e) && n.rebuilds != "" && len(s.history)%2 == 0 {
			names = append(names, n.rebuilds)
		}
	}
	return names
}

func TestHeldEditsAreDrawn(t *testing.T) {
	var read, retyped bool
	for seed := uint64(0); seed < 300 && !(read && retyped); seed++ {
		for _, n := range draw(seed).pipeline.nodes {
			_, retypes := n.edited.(scaled)
			read, retyped = read || n.rebuilds != "" && !retypes, retyped || retypes
		}
	}
	if !read || !retyped {
		t.Errorf("an edit reads a held column: %v; one retypes it: %v", read, retyped)
	}
}
