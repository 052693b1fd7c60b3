package dsl

import (
	"fmt"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// A keyed operator can have a stateless stage in front of it and one behind it; see operators.Plan.Before.
// While the file is planned the three are one node. Then each stage becomes a node of its own, so that
// the engine treats its errors, retractions and edits as those of any other stateless operator.

// These end the names of an operator's stages. User names cannot contain them.
const (
	keysSuffix    = ".keys"
	resultsSuffix = ".results"
)

// checkStages returns an error if a plan has a stage that it cannot have.
func checkStages(verb string, p *operators.Plan) error {
	for _, s := range []*operators.Plan{p.Before, p.After} {
		if s != nil && (len(p.Key) != 1 || len(p.Changes) > 0 || s.Key != nil || s.Output == nil || s.New == nil || !s.InPlace) {
			return fmt.Errorf("the operator %s has Plan.Before or Plan.After, which needs one keyed input, and must be stateless and InPlace", verb)
		}
	}
	return nil
}

// insertStages gives the stages of all operators their nodes.
func (r *reader) insertStages() {
	var drafts []*draft
	keys, results := map[*Node]*Node{}, map[*Node]*Node{}
	inputs := map[*draft]merged{} // found first, since an operator with a results stage gets another schema
	for _, d := range r.drafts {
		if !d.broken && d.Op != nil && d.Op.Before != nil {
			inputs[d], _ = r.merge(d, 0, d.Inputs[0])
		}
	}
	for _, d := range r.drafts {
		if d.broken || d.Op == nil {
			drafts = append(drafts, d)
			continue
		}
		if d.Op.Before != nil {
			s := r.stage(d, keysSuffix, d.Op.Before, d.Inputs[0], inputs[d])
			drafts, keys[d.Node], d.Inputs = append(drafts, s), s.Node, [][]Edge{{{From: s.Node}}}
		}
		drafts = append(drafts, d)
		if d.Op.After != nil {
			d.Schema = d.Op.Output
			rows, _ := r.arriving(d, Edge{From: d.Node})
			s := r.stage(d, resultsSuffix, d.Op.After, []Edge{{From: d.Node}}, rows)
			drafts, results[d.Node] = append(drafts, s), s.Node
		}
	}
	for _, d := range drafts {
		for i, edges := range d.Inputs {
			d.Inputs[i] = nil
			for _, e := range edges {
				d.Inputs[i] = append(d.Inputs[i], stageEdges(d.Node, e, keys[e.From], results[e.From])...)
			}
		}
	}
	r.drafts = drafts
}

// stageEdges returns what a reader gets in place of an edge from an operator with the given stages,
// which may be nil.
func stageEdges(reader *Node, e Edge, keys, results *Node) []Edge {
	if e.Port == "" && results != nil && reader != results {
		return []Edge{{From: results}}
	}
	edges := []Edge{e}
	for _, stage := range []*Node{keys, results} {
		if stage != nil && e.Port == errorsPort {
			edges = append(edges, Edge{From: stage, Port: errorsPort})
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
