package ask_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/query/ask"
)

// Notes were chosen and reworded by searching their text, so a column named event_time got none, and values were garbled.
func TestRenamingAColumnChangesNoNote(t *testing.T) {
	for _, values := range [][]string{{"01/02/2026", "03/04/2026"}, {"1", "2", "reset zone 4"}, {"5 kg", "6 kg"}, {"1", "2", "{time} $ %s"}} {
		notesOn := func(name string) string {
			path := writeFile(t, "a.csv", "Order,"+name+"\n1,"+strings.Join(values, "\n1,"))
			_, notes := askFiles(t, ask.Query{SQL: `SELECT max("` + name + `") FROM '0'`}, path)
			return notes
		}
		usual := notesOn("xyz")
		if !slices.ContainsFunc(values, func(v string) bool { return strings.Contains(usual, strconv.Quote(v)) }) {
			t.Errorf("the notes quote none of %q: %s", values, usual)
		}
		for _, name := range []string{"event_time", "Order Date", "set zone", "the event time", "{time}", "the format's"} {
			if got, want := notesOn(name), strings.ReplaceAll(usual, "xyz", name); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		}
	}
}
