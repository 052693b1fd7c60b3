package typed

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/internal/contract/hints"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/keyed"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

const rightBy = "right_by"

// inputNames are those of a join.
var inputNames = []string{"left", "right"}

func rightByField() spec.Field {
	f := verb.By("the key columns of the right input, if they are not named as in by", "[device_id]")
	f.Name = rightBy
	return f
}

// readKeyed reads the keys that every keyed operator has.
func readKeyed(in operators.PlanInput) (keyed.Config, error) {
	r := verb.Read(in)
	by := r.Key("by")
	c := keyed.Config{
		Inputs:   []keyed.Input{{Schema: r.Schema, By: by}},
		Lateness: r.Micros("lateness"), Expire: r.Micros("expire"), ByClock: slices.Contains(in.EventTime, false),
	}
	if len(in.Inputs) > 1 && r.Err() == nil {
		c.Inputs[0].Name = inputNames[0]
		c.Inputs = append(c.Inputs, readRight(r, in.Inputs[1], by))
	}
	if c.ByClock && c.Lateness > 0 {
		r.Errorf(r.Get("lateness").Pos, "event-time", "lateness needs event time, but an input has none").Hint =
			"remove lateness: rows then come as they arrive, and none is late; or " + hints.EventTime
	}
	return c, r.Err()
}

// readRight reads the key of the right input, which must have the types of the left one.
func readRight(r *verb.Reader, schema *columnar.Schema, left verb.Key) keyed.Input {
	field := "by"
	if r.Get(rightBy).Set {
		field = rightBy
	}
	r.Schema = schema
	by := r.Key(field)
	sameType := func(a, b columnar.Column) bool { return a.Type.SameValues(b.Type) }
	if errs, failed := r.Err().(spec.Errors); failed && field != rightBy {
		for _, e := range errs {
			e.Msg = "in the right input: " + e.Msg
			e.Hint = "name its key in right_by"
		}
	} else if !failed && !slices.EqualFunc(left.Columns, by.Columns, sameType) {
		r.Errorf(r.Get(field).Pos, "type-mismatch", "the left input has the key {%s}, and the right one {%s}", keyText(left), keyText(by)).Hint =
			"give both the same types in the same order; a key can be computed, as in right_by: {key: string(id)}"
	}
	return keyed.Input{Name: inputNames[1], Schema: r.Schema, By: by}
}

// matchInput finds the columns of a struct in an input, and notes them there.
func matchInput[In any](row *bind.Row[In], in *keyed.Input) (*bind.Match[In], error) {
	match, err := row.Match(in.Schema)
	if err != nil && in.Name != "" {
		return nil, fmt.Errorf("in the %s input, %w", in.Name, err)
	}
	if err != nil {
		return nil, err
	}
	in.Reads = match.Columns()
	for i, name := range in.Reads {
		if row.Schema().Columns[i].Type.Nullable {
			in.Optional = append(in.Optional, name)
		}
	}
	return match, nil
}

// keyText lists a key's columns with their types.
func keyText(k verb.Key) string {
	var columns []string
	for _, c := range k.Layout() {
		columns = append(columns, c.String())
	}
	return strings.Join(columns, ", ")
}
