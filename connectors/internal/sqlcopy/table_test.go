package sqlcopy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// tableOf reads columns such as "1id* 2name 3old~": the ID, the name, and * for the key or ~ for a kept one.
func tableOf(text string) *table {
	t := &table{}
	for word := range strings.FieldsSeq(text) {
		c := column{Column: Column{Key: strings.HasSuffix(word, "*")}, Kept: strings.HasSuffix(word, "~")}
		_, _ = fmt.Sscanf(strings.TrimRight(word, "*~"), "%d%s", &c.ID, &c.Name)
		t.Columns = append(t.Columns, c)
	}
	return t
}

func TestReshape(t *testing.T) {
	for name, c := range map[string]struct{ before, source, after string }{
		"swapped":            {"1id* 2a 3b", "1id* 2b 3a", "1id* 2b 3a"},
		"dropped twice":      {"1id* 2a__dropped~ 3a", "1id* 4a", "1id* 2a__dropped~ 3a__dropped_2~ 4a"},
		"the user's column":  {"1id* -1a~ -1b~", "1id* 2a", "1id* -1a__dropped~ -1b~ 2a"},
		"wider key":          {"1id* 2a", "1id* 2a*", "1id 2a"},
		"first key":          {"1a -2millrace_row", "1a*", "1a"},
		"by name, other IDs": {"1id* 2a 3b", "3id* 1a", "3id* 1a -1b__dropped~"},
	} {
		before, never := tableOf(c.before), func(column) bool { return false }
		before.ByName = strings.HasPrefix(name, "by name")
		_, after := before.reshape(tableOf(c.source), nil, never)
		if !slices.Equal(after.Columns, tableOf(c.after).Columns) {
			t.Errorf("%s: got %v, want %s", name, after.Columns, c.after)
		}
		if again, _ := after.reshape(tableOf(c.source), nil, never); again.changesColumns() || again.DropKey {
			t.Errorf("%s: a repeat does %+v", name, again)
		}
	}
}
