package typed

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators/internal/keyed"
)

// keyedLayout is the StateLayout of a keyed operator. It includes the columns of In, since rows wait in state.
type keyedLayout struct {
	statelayout.Layout
	required [2][]statelayout.Column // by input: the columns whose fields cannot be nil
	state    keyed.Migrator
}

// newKeyedLayout completes keys, which is the layout of c's plan.
func newKeyedLayout(keys statelayout.Layout, c keyed.Config, state keyed.Migrator) keyedLayout {
	l := keyedLayout{Layout: keys, state: state}
	l.Kind, l.Verb = statelayout.Keyed, c.Verb
	l.Format, l.ByClock = state.Format(), c.ByClock
	if c.ByClock {
		return l
	}
	for i, in := range c.Inputs {
		for _, name := range slices.Sorted(slices.Values(in.Reads)) {
			if slices.Contains(in.By.Names, name) {
				continue
			}
			column := statelayout.Column{Name: name, Type: in.Schema.Columns[in.Schema.Index(name)].Type.Values()}
			l.Inputs[i].Rows = append(l.Inputs[i].Rows, column)
			if !slices.Contains(in.Optional, name) {
				l.required[i] = append(l.required[i], column)
			}
		}
	}
	return l
}

func (l keyedLayout) reads(stored statelayout.Layout) error {
	sameKey := func(a, b statelayout.Input) bool { return statelayout.SameColumns(a.Key, b.Key) }
	if stored.Kind != l.Kind || stored.Verb != l.Verb || !slices.EqualFunc(stored.Inputs, l.Inputs, sameKey) {
		return l.Mismatch(stored)
	}
	if stored.ByClock && !l.ByClock {
		return errors.New("its input has event time now, but its state was made by the clock, in the order of arrival")
	}
	for i, in := range stored.Inputs {
		for _, column := range l.required[i] {
			if slices.ContainsFunc(in.Rows, func(c statelayout.Column) bool { return c.Name == column.Name && c.Type == column.Type }) {
				continue
			}
			if len(l.Inputs) > 1 {
				column.Name = inputNames[i] + " " + column.Name
			}
			return fmt.Errorf("the rows that wait in its state lack the column {%s} (a field of In that is a pointer would be nil in them)", column)
		}
	}
	return l.state.Reads(stored.Format)
}
