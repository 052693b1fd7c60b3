package dsl

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/text/bytesize"
	"github.com/millrace/millrace/internal/text/table"
)

// classWords gives the word that people read for each class in JSON.
var classWords = map[string]string{"exact": "deterministic", "convergent": "convergent", "arrival": "non-deterministic"}

// text lays the description out for a terminal.
func (d *description) text() []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "pipeline %s", d.Pipeline)
	if d.Description != "" {
		fmt.Fprintf(&b, ": %s", strings.TrimSpace(d.Description))
	}
	b.WriteString("\n\n")
	var list properties
	list.add("class", classWords[d.Class])
	list.add("guarantee", d.Guarantee+d.conditions())
	list.add("bounded", map[bool]string{true: "yes", false: "no"}[d.Bounded])
	if d.Zone != "UTC" {
		list.add("time zone", d.Zone)
	}
	list.add("state partitions", fmt.Sprint(d.Options.StatePartitions))
	list.add("epoch", fmt.Sprintf("at most %s or %s", d.Options.EpochMax, bytesize.Format(d.Options.UncommittedMaxBytes)))
	checkpoint := d.Options.Checkpoint
	if d.Options.CheckpointUnset {
		checkpoint += "; less often for large state"
	}
	list.add("checkpoint", "every "+checkpoint)
	stateMemory := bytesize.Format(d.Options.StateMemoryBytes)
	if d.Options.StateMemoryUnset {
		stateMemory = "a third of the worker's memory, or --state-memory; " + stateMemory + " if embedded"
	}
	list.add("state memory", stateMemory)
	list.add("max skew", d.Options.MaxSkew)
	b.WriteString(table.Left(list))
	if d.Workers != nil {
		d.Workers.text(&b)
	}
	for _, n := range d.Nodes {
		n.text(&b)
	}
	return b.Bytes()
}

// properties is an indented table of names and values.
type properties [][]string

// add appends a property, unless its value is empty.
func (p *properties) add(name, value string) {
	if value != "" {
		*p = append(*p, []string{"  " + name, value})
	}
}

// conditions points to the nodes whose guarantee has a condition.
func (d *description) conditions() string {
	var nodes []string
	for _, n := range d.Nodes {
		if n.Condition != "" {
			nodes = append(nodes, n.Kind+" "+n.Name)
		}
	}
	if nodes == nil {
		return ""
	}
	return "; conditions apply to " + strings.Join(nodes, ", ")
}

// text lays out one node, omitting empty properties.
func (n *nodeDescription) text(b *bytes.Buffer) {
	fmt.Fprintf(b, "\n%s %s: %s\n", n.Kind, n.Name, n.Verb)
	var list properties
	line := list.add
	line("about", strings.Join(strings.Fields(n.Description), " "))
	line("part of", n.PartOf)
	line("sql", n.SQL)
	line("was", n.Was)
	line("from", strings.Join(n.From, ", "))
	line("format", n.Format)
	line("forwards", strings.Join(n.Forwards, ", "))
	line("tables", n.Tables)
	if n.Kind != Sink.String() && n.Tables == "" || len(n.Schema) > 0 {
		line("schema", columnsText(n.Schema))
	}
	if len(n.Reads) < len(n.Schema) && n.Kind == Source.String() {
		line("decodes", cmp.Or(strings.Join(n.Reads, ", "), "nothing"))
	}
	line("event time", n.EventTime)
	line("key", strings.Join(n.Key, ", "))
	if n.Global {
		line("key", "none: all rows go to one task")
	}
	line("tasks", n.Parallelism)
	line("results", n.Results)
	line("state", n.State)
	line("keeps", n.Keeps)
	line("clock", n.Clock)
	line("max age", n.MaxAge)
	line("class", classWords[n.Class])
	if n.Lateness != "" {
		line("lateness", n.Lateness+map[bool]string{true: ", decided here", false: ", decided upstream"}[n.DecidesLate])
	}
	line("late rows", n.LateRows)
	line("guarantee", strings.TrimSpace(n.Guarantee+" "+n.Condition))
	line("changefeed", strings.Join(n.Changefeed, ", "))
	line("transactions", n.Transactions)
	line("on error", n.OnError)
	for _, e := range n.Expressions {
		line("in "+e.Mode, strings.Join(strings.Fields(e.Text), " "))
	}
	b.WriteString(table.Left(list))
}

func columnsText(columns []columnDescription) string {
	var parts []string
	for _, c := range columns {
		parts = append(parts, c.Name+" "+c.Type)
	}
	return cmp.Or(strings.Join(parts, ", "), "nothing")
}
