package aggregate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// failedResult adds the key and window of a result to the cause of its failure, since a result has no position in a
// source that would identify it. group lists the columns of b that hold them.
func failedResult(b *columnar.Batch, row int32, group []columnar.Column, cause error) error {
	var parts []string
	for _, c := range group {
		switch values := b.Cols[b.Schema.Index(c.Name)]; {
		case values == nil:
		case values.IsNull(int(row)):
			parts = append(parts, c.Name+" null")
		case c.Type.Kind == columnar.String:
			parts = append(parts, fmt.Sprintf("%s %.100q", c.Name, values.ValueStr(int(row))))
		case c.Type.Kind == columnar.Decimal:
			parts = append(parts, c.Name+" "+string(columnar.AppendDecimal(nil, columnar.Int64s(values)[row], c.Type.Scale)))
		default:
			parts = append(parts, fmt.Sprintf("%s %.100s", c.Name, values.ValueStr(int(row))))
		}
	}
	if len(parts) > 0 {
		cause = fmt.Errorf("for %s: %w", strings.Join(parts, ", "), cause)
	}
	return &diagnosis.Advised{Cause: cause, Advice: "try(...) around the expression gives null instead"}
}

// nameGroups makes the stage that computes an aggregate's entries report failures as failedResult does.
func nameGroups(stage *operators.Plan, group []columnar.Column) {
	for _, c := range group {
		if !slices.Contains(stage.Columns[0], c.Name) {
			stage.Columns[0] = append(stage.Columns[0], c.Name)
		}
	}
	inner := stage.New
	stage.New = func() (operators.Operator, error) {
		op, err := inner()
		return &groupNamer{Operator: op, out: namedOutput{group: group}}, err
	}
}

type groupNamer struct {
	operators.Operator
	out namedOutput
}

func (n *groupNamer) Process(input int, b *columnar.Batch, out operators.Output) error {
	n.out.Output = out
	return n.Operator.Process(input, b, &n.out)
}

type namedOutput struct {
	operators.Output
	group []columnar.Column
}

func (o *namedOutput) RowError(b *columnar.Batch, row int32, cause error) {
	o.Output.RowError(b, row, failedResult(b, row, o.group, cause))
}
