package dsl

import (
	"slices"

	"github.com/millrace/millrace/operators"
)

// groups returns the grouping columns of the last keyed operator before an input, by the names that
// they have there. It returns nil if there is no such operator, or if one of the columns is gone.
func groups(input []Edge) []string {
	if len(input) != 1 {
		return nil
	}
	n, port := input[0].From, input[0].Port
	if n == nil || n.Kind != Operator || port == errorsPort || n.IsLate(port) {
		return nil
	}
	if n.Op.Key == nil {
		return outputTable(n.Op, []*operators.Table{{Key: groups(n.Inputs[0])}}).Key
	}
	if len(n.Op.Key) == 0 || slices.ContainsFunc(n.Op.Key[0], func(name string) bool { return n.Schema.Index(name) < 0 }) {
		return nil
	}
	return n.Op.Key[0]
}
