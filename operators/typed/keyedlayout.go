package typed

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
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
)

func newKeyedLayout(key string, c keyed.Config, in *columnar.Schema, state keyed.Migrator) keyedLayout {
	describe := func(name string) string { return name + ": " + c.Input.Columns[c.Input.Index(name)].Type.Values() }
	l := keyedLayout{key: key, state: state}
	for i, name := range c.Reads {
		if slices.Contains(c.By.Names, name) {
			continue
		}
		l.columns = append(l.columns, describe(name))
		if !in.Columns[i].Type.Nullable {
			l.required = append(l.required, describe(name))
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
	for _, column := range l.required {
		if !slices.Contains(strings.Split(columns, "; "), column) {
			return fmt.Errorf("the rows that wait in its state lack the column {%s} (a field of In that is a pointer would be nil in them)", column)
		}
	}
	return l.state.Reads(format)
}
