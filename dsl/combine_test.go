package dsl

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

func TestPartialsMustBeginWithTheKey(t *testing.T) {
	in, _ := columnar.ParseSchema("v: int64, k: string")
	for partials, want := range map[string]bool{"k: string, n: int64": true, "other: string": true, "n: int64, k: string": false} {
		c := &operators.Combining{New: func(*statestore.View) (operators.Combiner, error) { return nil, nil }}
		c.Partials, _ = columnar.ParseSchema(partials)
		for _, key := range []string{"k", "k v missing"} {
			p := &operators.Plan{Key: [][]string{strings.Fields(key)}, Combine: c}
			if got := canCombine(p, operators.PlanInput{Inputs: []*columnar.Schema{in}}); got != (want && key == "k") {
				t.Errorf("key %s, partials {%s}: %t", key, partials, got)
			}
		}
	}
}
