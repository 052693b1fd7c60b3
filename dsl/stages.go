package dsl

import (
	"fmt"
	"iter"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// A keyed operator can have a stateless stage before each input and one behind it; see operators.Plan.Before.
// While the file is planned they are one node. Then each stage becomes a node of its own, so that
// the engine treats its errors, retractions and edits as those of any other stateless operator.

// These end the names of an operator's stages. User names cannot contain a dot.
const (
	keysSuffix    = ".keys"
	resultsSuffix = ".results"
)

// stagesBefore returns the inputs of a plan that have a stage, with that stage.
func stagesBefore(p *operators.Plan) iter.Seq2[int, *operators.Plan] {
	stages := p.BeforeEach
	if p.Before != nil {
		stages = []*operators.Plan{p.Before}
	}
	return func(yield func(int, *operators.Plan) bool) {
		for input, s := range stages {
			if s != nil && !yield(input, s) {
				return
			}
		}
	}
}

// checkStages returns an error if a plan has a stage that it cannot have.
func checkStages(verb *operators.Spec, p *operators.Plan) error {
	isStage := func(s *operators.Plan) bool {
		return s.Key == nil && s.Output != nil && s.New != nil && (s.InPlace || s == p.Before && p.Corrected != nil)
	}
	for _, s := range []*operators.Plan{p.Before, p.After} {
		if s != nil && (len(p.Key) != 1 || len(p.Changes) > 0 || !isStage(s)) {
			return fmt.Errorf("the operator %s has Plan.Before or Plan.After, which needs one keyed input, and must be stateless and InPlace", verb.Name)
		}
	}
	for i, s := range p.BeforeEach {
		if s != nil && (p.Before != nil || i >= min(len(p.Key), len(verb.Inputs)) || i < len(p.Changes) && p.Changes[i] || !isStage(s)) {
			return fmt.Errorf("the operator %s has Plan.BeforeEach, which needs a named, keyed input without Changes or Before, and must be stateless and InPlace", verb.Name)
		}
	}
	return nil
}

// insertStages gives the stages of all operators their nodes.
func (r *reader) insertStages() {
	var drafts []*draft
	stages, results := map[*Node][]*draft{}, map[*Node]*Node{}
	for _, d := range r.drafts { // these come first, since an operator with a results stage gets another schema
		if !d.broken && d.Op != nil {
			stages[d.Node] = r.keyStages(d)
		}
	}
	for _, d := range r.drafts {
		drafts = append(append(drafts, stages[d.Node]...), d)
		if !d.broken && d.Op != nil && d.Op.After != nil {
			d.Schema = d.Op.Output
			rows, _ := r.arriving(d, Edge{From: d.Node})
			s := r.stage(d, resultsSuffix, d.Op.After, []Edge{{From: d.Node}}, rows)
			drafts = append(drafts, s)
			stages[d.Node] = append(stages[d.Node], s)
			results[d.Node] = s.Node
		}
	}
	for _, d := range drafts {
		for i, edges := range d.Inputs {
			d.Inputs[i] = nil
			for _, e := range edges {
				d.Inputs[i] = append(d.Inputs[i], stageEdges(d.Node, e, stages[e.From], results[e.From])...)
			}
		}
	}
	r.drafts = drafts
}

// keyStages returns the nodes of the stages in front of an operator, and makes it read them.
func (r *reader) keyStages(d *draft) (stages []*draft) {
	for input, p := range stagesBefore(d.Op) {
		suffix := keysSuffix
		if d.Op.Before == nil {
			verb, _ := r.catalog.Operators.Lookup(d.Verb)
			suffix = "." + verb.Inputs[input] + "_keys"
		}
		rows, _ := r.merge(d, input, d.Inputs[input])
		s := r.stage(d, suffix, p, d.Inputs[input], rows)
		stages, d.Inputs[input] = append(stages, s), []Edge{{From: s.Node}}
	}
	return stages
}

// stageEdges returns what a reader gets in place of an edge from an operator with the given stages.
// results is the one behind it, or nil.
func stageEdges(reader *Node, e Edge, stages []*draft, results *Node) []Edge {
	if e.Port == "" && results != nil && reader != results {
		return []Edge{{From: results}}
	}
	edges := []Edge{e}
	for _, stage := range stages {
		if e.Port == errorsPort {
			edges = append(edges, Edge{From: stage.Node, Port: errorsPort})
		}
	}
	return edges
}

// stage returns the node of one of d's stages, which reads rows from edges.
func (r *reader) stage(d *draft, suffix string, p *operators.Plan, edges []Edge, rows merged) *draft {
	tables := []*operators.Table{rows.table}
	s := &draft{fromPos: d.fromPos, verbPos: d.verbPos, own: d.own, ownPos: d.ownPos, decided: rows.decided, late: rows.late, Node: &Node{
		Name: d.Name + suffix, Kind: Operator, Verb: d.Verb, Pos: d.Pos, Config: spec.Config{Pos: d.Pos}, Inputs: [][]Edge{edges},
		Op: p, Schema: p.Output, HasEventTime: rows.eventTime, Table: outputTable(p, tables),
	}}
	r.ports(s, nil, operators.PlanInput{Inputs: []*columnar.Schema{rows.schema}, Tables: tables})
	r.byName[s.Name] = s
	return s
}
