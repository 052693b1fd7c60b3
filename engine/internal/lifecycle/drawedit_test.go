package lifecycle

import (
	"reflect"
	"slices"
)

// drawEdits adds edits to the history. They are all behind tables or all to streams, because a
// rebuild would apply an edit to a stream to earlier rows too.
func (d *drawer) drawEdits() {
	kinds, behindTables := []func(int){d.insertStreamStep, d.changeStreamStep, d.renameNode}, !d.oneIn(4)
	if behindTables {
		kinds = []func(int){d.insertTableStep, d.changeTableStep, d.changeTableStep, d.removeTableStep, d.changeOuter, d.addTableSink, d.moveTableSink,
			d.readHeldColumn, d.retypeHeldColumn}
		if d.regular {
			kinds = append(kinds, d.changeRegularJoin, d.changeRegularJoin)
		}
		if d.analytic {
			kinds = append(kinds, d.changeOver, d.changeOver)
		}
		if d.clocked {
			kinds = append(kinds, d.changeClockFilter, d.changeClockFilter, d.changeClockFilter)
		}
		if d.corrected {
			kinds = append(kinds, d.changeCorrectedWindow, d.changeCorrectedWindow, d.changeCorrectedWindow)
		}
		if d.relational {
			kinds = append(kinds, d.mergeTable, d.mergeTable, d.mergeTable)
		}
	}
	for i := range pick(d, 0, 1, 1, 2) {
		number := i + 1
		before, at := d.history, 1+d.IntN(len(d.history))
		d.history = slices.Insert(slices.Clone(before), at, pick(d, history{edit(number)}, history{run{}, edit(number)})...)
		if !d.tryEdits(number, kinds) {
			d.history = before
		} else if behindTables && d.oneIn(4) {
			d.tryUndo(edit(number))
		}
	}
}

func (d *drawer) tryEdits(number int, kinds []func(number int)) bool {
	return d.try(6, func() {
		pick(d, kinds...)(number)
		if d.parses() != nil {
			panic(undetermined("a later node does not fit the edit"))
		}
	})
}

// tryUndo goes back on an edit, perhaps after a crash in the middle of what it has begun.
func (d *drawer) tryUndo(e edit) {
	before := d.history
	made := slices.IndexFunc(before, func(o event) bool { number, _ := o.(edit); return number == e })
	d.history = slices.Insert(slices.Clone(before), made+1+d.IntN(len(before)-made), pick[event](d, run{}, crash{step: d.step()}), event(e))
	if !d.isValid() {
		d.history = before
	}
}

func (d *drawer) renameNode(number int) {
	n, _ := d.drawStep(d.oneIn(2))
	if _, fails := n.verb.(remainder); fails {
		panic(undetermined("error rows name their node, so provisional ones would be written again"))
	}
	n.renamedBy = number
}

// tables returns the ports of the tables that a sink can read.
func (d *drawer) tables() []string {
	return slices.DeleteFunc(d.readable(), func(port string) bool { return d.ports[port].key == nil })
}

func (d *drawer) insertStep(number int, table bool, verbs ...string) {
	edge := pick(d, slices.DeleteFunc(d.pipeline.edges(), func(from *string) bool { return isRejects(*from) || d.ports[*from].table != table })...)
	n := d.newNode(pick(d, verbs...), *edge)
	d.insert(edge, node{edit: number, edited: n.verb})
}

func (d *drawer) insertStreamStep(number int) { d.insertStep(number, false, "filter") }
func (d *drawer) insertTableStep(number int)  { d.insertStep(number, true, "filter", "filter", "set") }

// drawStep returns a node that no edit changes yet, and its verb's name.
func (d *drawer) drawStep(table bool) (*node, string) {
	var all []*node
	for i, n := range d.pipeline.nodes {
		if n.edit == 0 && n.renamedBy == 0 && d.ports[n.inputs[0][0]].table == table {
			all = append(all, &d.pipeline.nodes[i])
		}
	}
	n := pick(d, all...)
	if _, clocked := n.verb.(clockFilter); clocked {
		panic(undetermined("another filter would leave its state without an operator"))
	}
	return n, verbName(n.verb)
}

func (d *drawer) changeStreamStep(number int) {
	n, name := d.drawStep(false)
	if name != "filter" {
		panic(undetermined("only a filter is sure to keep the layout of later state"))
	}
	n.edit, n.edited = number, pick(d, d.drawVerb(name, *n), nil)
}

func (d *drawer) changeTableStep(number int) {
	n, name := d.drawStep(true)
	if n.edit, n.edited = number, d.drawVerb(name, *n); reflect.DeepEqual(n.edited, n.verb) {
		panic(undetermined("the edit changes nothing"))
	}
}

func (d *drawer) removeTableStep(number int) {
	n, _ := d.drawStep(true)
	n.edit = number
}

// addTableSink adds a sink to a table, or to a new operator over it.
func (d *drawer) addTableSink(number int) {
	port := pick(d, d.tables()...)
	if d.oneIn(2) {
		n := d.newNode(d.drawVerbName(), port)
		n.edit, n.edited, n.verb = number, n.verb, nil
		d.pipeline.nodes, port = append(d.pipeline.nodes, n), n.name
	}
	d.addSink(port).addedBy = number
}

func (d *drawer) moveTableSink(number int) {
	d.pipeline.sinks[d.IntN(len(d.pipeline.sinks))].movedBy = number
}
