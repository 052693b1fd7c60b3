package builtin_test

import (
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

// json_schema refused a layout of times, which release a2684968 had taken.
func TestJSONSchemaTakesATimeLayout(t *testing.T) {
	const file = `pipeline: p
sources:
  in: {topic: in, schema: {at: timestamp}, format: {json_schema: {time_format: "%d/%m/%Y"}}}
sinks:
  out: {from: in, topic: out}
`
	if _, err := dsl.Parse("p.yaml", []byte(file), dsl.Catalog{}); err != nil {
		t.Error(err)
	}
}

// The first of two options with one name hides the second.
func TestNoOptionIsDeclaredTwice(t *testing.T) {
	var check func(owner string, fields []spec.Field)
	check = func(owner string, fields []spec.Field) {
		seen := map[string]bool{}
		for _, f := range fields {
			if seen[f.Name] {
				t.Errorf("%s declares %s twice", owner, f.Name)
			}
			seen[f.Name] = true
			check(owner+"."+f.Name, f.Fields)
		}
	}
	for _, f := range codec.List() {
		check("format "+f.Name, f.Fields)
	}
	for _, s := range connectors.Default.Sources() {
		check("source "+s.Name, s.Fields)
	}
	for _, s := range connectors.Default.Sinks() {
		check("sink "+s.Name, s.Fields)
	}
	for _, s := range operators.Default.List() {
		check("operator "+s.Name, s.Fields)
	}
}
