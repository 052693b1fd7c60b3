package typed

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/internal/keyed"
)

// keyedLayout is the StateLayout of a keyed operator. It includes the columns of In, since rows wait in state.
type keyedLayout struct {
	key      string   // with the verb
	columns  []string // as "name: type"
	required []string // those of them whose fields cannot be nil
	state    keyed.Migrator
}

const (
	rowsMark  = " rows {"
	stateMark = "} state {"
	noRows    = "do not wait" // stands for the columns if there is no event time
)

func newKeyedLayout(key string, c keyed.Config, state keyed.Migrator) keyedLayout {
	l := keyedLayout{key: key, state: state}
	if c.ByClock {
		l.columns = []string{noRows}
		return l
	}
	for _, in := range c.Inputs {
		for _, name := range in.Reads {
			if slices.Contains(in.By.Names, name) {
				continue
			}
			column := name + ": " + in.Schema.Columns[in.Schema.Index(name)].Type.Values()
			if in.Name != "" {
				column = in.Name + " " + column
			}
			l.columns = append(l.columns, column)
			if !slices.Contains(in.Optional, name) {
				l.required = append(l.required, column)
			}
		}
	}
	slices.Sort(l.columns)
	return l
}

func (l keyedLayout) String() string {
	return l.key + rowsMark + strings.Join(l.columns, "; ") + stateMark + l.state.Format() + "}"
}

func (l keyedLayout) reads(stored string) error {
	rest, sameKey := strings.CutPrefix(stored, l.key+rowsMark)
	columns, format, found := strings.Cut(strings.TrimSuffix(rest, "}"), stateMark)
	if !sameKey || !found {
		return fmt.Errorf("its state has layout %q, and it now needs %q", stored, l)
	}
	if columns == noRows && !slices.Contains(l.columns, noRows) {
		return errors.New("its input has event time now, but its state was made by the clock, in the order of arrival")
	}
	for _, column := range l.required {
		if !slices.Contains(strings.Split(columns, "; "), column) {
			return fmt.Errorf("the rows that wait in its state lack the column {%s} (a field of In that is a pointer would be nil in them)", column)
		}
	}
	return l.state.Reads(format)
}
