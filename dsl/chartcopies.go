package dsl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/spec"
)

// A chart can read the topics of a copied database. Their columns follow the database's migrations, so only each
// query finds them, and the dashboard chooses the axes that the file omits.

// topicsOf returns the template of a sink that copies a database to topics, or "".
func topicsOf(n *Node) connector.TopicTemplate {
	if n.Kind != Sink || n.Verb != "topic" || !dbcopy.WritesTables(n.Sink) {
		return ""
	}
	return connector.TopicTemplate(n.Sink.Target)
}

// readsCopy makes a chart read a topic, and reports whether that is one of a copy.
func (r *reader) readsCopy(c *chartDraft, topic string) bool {
	i := slices.IndexFunc(r.graph.Nodes, func(n *Node) bool { return topicsOf(n) != "" && topicsOf(n).Has(topic) })
	if i < 0 || r.sinks[topic] != nil && topicsOf(r.sinks[topic].Node) != "" {
		return false
	}
	c.Sink, c.Topics = cmp.Or(c.Sink, r.graph.Nodes[i].Name), distinct(append(c.Topics, topic))
	c.query.Zone = r.graph.Zone.String()
	return true
}

// adviseCopy returns how to chart a table, if a name is that of a copy, of its source, or SOURCE.TABLE. Otherwise it returns nil.
func (r *reader) adviseCopy(c *chartDraft, name string) *spec.Error {
	owner, table, _ := strings.Cut(name, ".")
	source := cmp.Or(r.sinks[owner], r.byName[owner])
	if source == nil {
		return nil
	}
	n := source.Node
	if n.Kind == Sink && dbcopy.WritesTables(n.Sink) {
		n = n.Inputs[0][0].From
	}
	if dbcopy.OriginOf(n.Source) == nil {
		return nil
	}
	template := connector.TopicTemplate(n.Name + ".{table}")
	add := fmt.Sprintf("add the sink %s_topics: {from: %[1]s, topic: %q}, and ", n.Name, template)
	for _, sink := range r.graph.Nodes {
		if topicsOf(sink) != "" && sink.Inputs[0][0].From == n {
			template, add = topicsOf(sink), ""
		}
	}
	topic := strings.NewReplacer("{schema}", "SCHEMA", "{table}", cmp.Or(table, "TABLE")).Replace(string(template))
	if c.Get("sql").Set {
		topic = `"` + topic + `"`
	}
	return c.errorf("from", fmt.Sprintf("%swrite %s %s", add, c.fromClause(), topic), "%s has many tables, and a chart reads the topic of each", owner)
}

// copyChart completes a chart without sql that reads a copy's topic.
func (c *chartDraft) copyChart() *spec.Error {
	if err := cmp.Or(c.checkCopyTime(), c.checkKeys()); err != nil {
		return err
	}
	if !c.groups && (c.Show == showLine || c.Show == showNumber && !c.Get("order").Set) {
		return c.errorf("y", fmt.Sprintf("combine them, as in compute: {%s: sum(%[1]s)}", c.Y[0]), "%s can have many rows where the %s needs one", c.Topics[0], c.noun())
	}
	c.buildQuery()
	return nil
}

// checkCopyTime refuses to guess the time column of a copied table. The time of writing is that of its last snapshot.
func (c *chartDraft) checkCopyTime() *spec.Error {
	for _, key := range []string{"last", "window", "compare"} {
		if c.Get(key).Set && !c.Get("time").Set {
			return c.errorf(key, "name the column, as in time: created_at", "%s needs the time column of %s", key, c.Topics[0])
		}
	}
	if c.Show == showLine && !c.Get("time").Set && !c.Get("sql").Set {
		return c.errorf("show", "name the column, as in time: created_at", "a %s needs the time column of %s", c.noun(), c.Topics[0])
	}
	return nil
}
