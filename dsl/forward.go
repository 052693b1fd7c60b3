package dsl

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/spec"
)

// This file checks and marks the ways to the sinks that forward records; see internal/contract/connector/forward.go.

func (d *draft) forwards() bool {
	return d.Kind == Sink && d.Verb == "topic" && d.Config.Values["forward"].Bool
}

// encodes reports whether a sink that forwards writes its rows as the records' values.
func (d *draft) encodes() bool { return d.format != nil }

// needsNoSchema reports whether a source has failed for the lack of a schema, although its records are forwarded unchanged.
// ParseUpTo has removed the sinks, so there they may be.
func (r *reader) needsNoSchema(source *draft, err error) bool {
	fault, ok := errors.AsType[*spec.Error](err)
	if !ok || fault.Rule != "schema-missing" || source.Verb != "topic" {
		return false
	}
	return r.partial && source.Format.Default || slices.ContainsFunc(r.drafts, func(d *draft) bool {
		return d.forwards() && !d.encodes() && leadingTo(d.Node, r.drafts)[source.Node]
	})
}

// checkForwarding reports whether each row of a sink is still one record of a topic.
func (r *reader) checkForwarding(sink *draft) bool {
	refuse := func(why, hint string) bool {
		r.errorf(sink.Config.Values["forward"].Pos, "forward", "%s cannot forward records, because %s", sink.Name, why).Hint = hint
		return false
	}
	var editor *Node
	seen := map[Edge]bool{}
	for todo := slices.Clone(sink.Inputs[0]); len(todo) > 0; todo = todo[1:] {
		e := todo[0]
		if seen[e] {
			continue
		}
		seen[e] = true
		if why := r.whyNotRecords(e); why != "" {
			return refuse(why, "between a topic and this sink, only select or edit rows, as filter, split and set do; or remove forward to write the rows")
		}
		if n := e.From; editor == nil && n.Kind == Operator && (n.query != nil || !n.Op.PassesThrough) {
			editor = n
		}
		todo = append(todo, slices.Concat(e.From.Inputs...)...)
	}
	if editor != nil && !sink.encodes() {
		return refuse(nameWithVerb(editor)+" changes rows, and the sink has no format", "add format: json, or another format, to write each row as its record's value")
	}
	return true
}

func nameWithVerb(n *Node) string {
	if n.query != nil || n.PartOf != "" {
		return "the query " + cmp.Or(n.PartOf, n.written())
	}
	return n.Name + " (" + n.Verb + ")"
}

// whyNotRecords returns what the node at the start of an edge does to records, or "" if it at most selects or edits them.
func (r *reader) whyNotRecords(e Edge) string {
	switch n := e.From; {
	case isErrors(e) || n.IsLate(e.Port):
		return e.String() + " holds failed or late rows"
	case n.Table != nil:
		return cmp.Or(n.PartOf, n.shown()) + " is a table"
	case n.Kind == Source && n.Verb != "topic":
		return n.Name + " reads no topic"
	case n.Kind == Source && connector.LogTopics(n.Source).IsSeveral():
		return n.Name + " reads several topics, whose records have no common order"
	case n.Kind == Source && r.unpacks(n):
		return "a record of " + n.Name + " holds several rows"
	case n.Kind == Source:
	case n.Op.Key != nil:
		return nameWithVerb(n) + " takes rows out of their partition's order"
	case !n.Op.InPlace:
		return nameWithVerb(n) + " makes new rows"
	}
	return ""
}

func (r *reader) unpacks(source *Node) bool {
	format, known := r.catalog.format(source.Format.Name)
	if !known || format.NewDecoder == nil {
		return false
	}
	decoder, _ := format.NewDecoder(source.Source.Schema, nil, source.Format.Config) // the source's plan has checked it
	_, unpacks := decoder.(codec.Unpacker)
	return unpacks
}

// markForwarding sets Node.Forwards.
func (r *reader) markForwarding() {
	writers := map[[2]string]*draft{} // by the topics of source and sink
	for _, sink := range r.drafts {
		if !sink.forwards() || sink.broken {
			continue
		}
		if !sink.encodes() {
			sink.Format = connectors.Format{}
		}
		for n, leads := range leadingTo(sink.Node, r.drafts) {
			if leads && n.Forwards == nil {
				for _, source := range sourcesOf(n) {
					n.Forwards = append(n.Forwards, connector.LogTopic(source.Source))
				}
			}
		}
		for _, from := range sink.Forwards {
			way := [2]string{from, sink.Sink.Topic}
			if from == sink.Sink.Topic {
				r.errorf(sink.verbPos, "forward", "%s would forward the records of %s to that topic, again and again", sink.Name, from).Hint = "name another topic"
			} else if other := writers[way]; other != nil && sink.Sink.Topic != "" {
				r.errorf(sink.verbPos, "forward", "%s and %s both forward from %s to %s, which would reorder the records", other.Name, sink.Name, from, sink.Sink.Topic).Hint =
					"give one sink both inputs, as in from: [a, b]"
			}
			writers[way] = sink
		}
	}
}

// describeForwarding returns what a sink forwards, for explain.
func describeForwarding(g *Graph, sink *Node) (topics []string) {
	for _, topic := range sink.Forwards {
		topics = append(topics, g.show(topic))
	}
	return topics
}
