package dsl

import (
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Record computes columns from record metadata. In the source's Schema they follow the connector's columns.
type Record struct {
	// Parts is the metadata that expressions can read, with members such as headers.trace by name.
	Parts *columnar.Schema
	// Programs compute the columns, one each, from a batch of Parts.
	Programs []*expr.Program
	// Want lists the parts needed for the columns that are read downstream.
	Want []string
}

// record reads `record` of a source and adds its columns to the schema.
func (r *reader) record(d *draft) {
	s, _ := r.catalog.Connectors.Source(d.Verb)
	if len(s.Record) == 0 {
		r.errorf(d.record.Pos, "unknown-key", "%s has no record metadata", d.Verb)
		return
	}
	rec := &Record{Parts: partsSchema(s.Record, d.record.Map)}
	columns := slices.Clone(d.Schema.Columns)
	for _, e := range d.record.Map {
		if slices.ContainsFunc(columns, func(c columnar.Column) bool { return c.Name == e.Key }) {
			r.errorf(e.Pos, "duplicate-key", "%s already has a column %q", d.Name, e.Key).Hint = "choose another name"
			continue
		}
		p, err := expr.Compile(e.Value.Text, rec.Parts, expr.Options{Deterministic: true, Zone: e.Value.Zone})
		if err != nil {
			r.reportExprError(e.Value, explainPart(e.Value.Text, s.Record, err))
			continue
		}
		rec.Programs = append(rec.Programs, p)
		columns = append(columns, columnar.Member(p.Type(), d.Schema.Place(e.Key)...))
	}
	schema, err := columnar.NewSchema(columns...)
	if err != nil {
		r.errorf(d.record.Pos, "duplicate-key", "record: %s", err)
		return
	}
	r.checkTargets(entryTargets(d.record), []*columnar.Schema{d.Schema}, schema)
	d.Record, d.Schema = rec, schema
}

// partsSchema returns a schema with a column for each part and each referenced member.
func partsSchema(parts []connectors.Part, entries []spec.Entry) *columnar.Schema {
	var columns []columnar.Column
	seen := map[string]bool{}
	for _, p := range parts {
		if !p.Members {
			columns = append(columns, columnar.Column{Name: p.Name, Type: p.Type})
			continue
		}
		for _, e := range entries {
			for _, member := range expr.Members(e.Value.Text, p.Name) {
				if c := columnar.Member(p.Type, p.Name, member); !seen[c.Name] {
					seen[c.Name] = true
					columns = append(columns, c)
				}
			}
		}
	}
	schema, err := columnar.NewSchema(columns...)
	if err != nil {
		panic("dsl: a connector declares a part of its records twice: " + err.Error())
	}
	return schema
}

// explainPart rewords an unknown-column error in terms of record parts.
func explainPart(text string, parts []connectors.Part, err error) error {
	e, ok := errors.AsType[*expr.Error](err)
	if !ok || e.Rule != "unknown-column" {
		return err
	}
	name := string([]rune(text)[e.From:e.To])
	var names []string
	for _, p := range parts {
		names = append(names, p.Name)
		if p.Members && p.Name == name {
			e.Msg, e.Hint = p.Name+" must be read by name", "write "+p.Name+`["name"]`
			return e
		}
	}
	e.Msg, e.Hint = "a record has no part "+name, spec.DidYouMean(name, names)
	return e
}

// want sets Want from the columns of a source that are needed.
func (rec *Record) want(source *Node, wanted map[string]bool) {
	needed := map[string]bool{}
	added := source.Schema.Columns[len(source.Source.Schema.Columns):]
	for i, p := range rec.Programs {
		for _, part := range p.Columns() {
			needed[part] = needed[part] || wanted[added[i].Name]
		}
	}
	for _, part := range rec.Parts.Names() {
		if needed[part] {
			rec.Want = append(rec.Want, part)
		}
	}
}
