package embedded

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/operator"
)

// stateOf returns the state that a table's name stands for, or nil unless it names a program's operator.
func stateOf(n *dsl.Node, table string) *operator.State {
	if n.Kind != dsl.Operator || n.Name != table {
		return nil
	}
	op, _ := n.Op.New() // a run reports the error
	if holder, is := op.(operator.StateHolder); is {
		return holder.State()
	}
	return nil
}

// decodeStates decodes rows of state.Stored. T is state.Type.
func decodeStates[T any](state *operator.State, rows []json.RawMessage) (values []T, err error) {
	names := state.Stored.Names()
	for _, row := range rows {
		var (
			columns map[string]json.RawMessage
			format  string
			stored  []byte
			value   T
		)
		if err = json.Unmarshal(row, &columns); err == nil {
			err = cmp.Or(json.Unmarshal(columns[names[len(names)-2]], &format), json.Unmarshal(columns[names[len(names)-1]], &stored))
		}
		if err == nil {
			err = state.Decode(format, stored, &value)
		}
		if err != nil {
			return nil, fmt.Errorf("read a state of the type %s: %w", state.Type, err)
		}
		values = append(values, value)
	}
	return values, nil
}
