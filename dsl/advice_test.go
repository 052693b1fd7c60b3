package dsl

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

const withOwnOperator = `pipeline: p
sources: {in: {file: in.json, format: json, schema: {at: timestamp}, event_time: {field: at, out_of_order: 0s}}}
operators: {op: {from: in, own: {}}}
sinks: {out: {from: [op, op.late], file: out.json}}`

// A program that embedded the engine without blank imports was told to "use one of the verbs ".
func TestNoVerbsAreRegistered(t *testing.T) {
	_, err := Parse("p.yaml", []byte(withOwnOperator), Catalog{Operators: &operators.Registry{}})
	var all spec.Errors
	if !errors.As(err, &all) || !strings.Contains(all[0].Hint, `import _ "github.com/millrace/millrace/operators/builtin"`) {
		t.Errorf("got %v", err)
	}
}
