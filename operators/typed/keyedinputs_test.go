package typed

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// labelCase gives each number on the left the last labels on the right. Both inputs have a column n.
func labelCase(t *testing.T) operatortest.Case {
	type number struct{ N int64 }
	type labels struct {
		Owner *string
		N     []string
	}
	type key = Key[string, report]
	s, err := Keyed2("under_test", "", func(struct{}) Process2[number, labels, string, report] {
		return Process2[number, labels, string, report]{
			Left: func(k *key, row number) error {
				k.Emit(report{k.State, row.N})
				return nil
			},
			Right: func(k *key, row labels) error {
				if row.Owner == nil {
					return errors.New("no owner")
				}
				k.State = *row.Owner + strings.Join(row.N, "")
				k.SetTimer(k.Time().Add(5 * time.Millisecond))
				return nil
			},
			Timer: func(k *key) error {
				k.State = "stale"
				return nil
			},
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return operatortest.Case{
		Spec: s, Config: operatortest.Config{"by": "key", "right_by": "owner"},
		Schemas: []*columnar.Schema{operatortest.Schema(t, "key: string, n: int64"), operatortest.Schema(t, "n: [string], owner: string|null")},
		Rows: []operatortest.Row{
			{Values: []any{[]any{"x", "y"}, "a"}, At: 2 * ms, Input: 1, Split: 1},
			{Values: []any{[]any{}, nil}, At: 2 * ms, Input: 1, Split: 1},
			{Values: []any{"a", 1}, At: 1 * ms},
			{Values: []any{"a", 2}, At: 3 * ms},
			{Values: []any{"a", 3}, At: 7 * ms},
		},
	}
}

func TestTwoInputsMergeByEventTime(t *testing.T) {
	c := labelCase(t)
	c.Want = []string{"a  1 @1000", "a axy 2 @3000", "a stale 3 @7000", "errors: [] null @2000: no owner"}
	operatortest.Test(t, c)
}

func TestTwoInputsWithoutEventTime(t *testing.T) {
	c := labelCase(t)
	c.NoEventTime = true
	c.Want = []string{"a axy 1", "a axy 2", "a axy 3", "errors: [] null: no owner"}
	operatortest.Test(t, c)
}

func TestTwoInputsFaults(t *testing.T) {
	for want, config := range map[string]operatortest.Config{
		`in the right input: unknown column "key"; name its key in right_by`:       {"by": "key"},
		"the left input has the key {n: int64}, and the right one {owner: string}": {"by": "n", "right_by": "owner"},
		"lateness needs event time": {"lateness": "1s"},
	} {
		c := labelCase(t)
		c.Config, c.NoEventTime = config, true
		if _, err := c.TryPlan(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
