package sqlcopy

import (
	"encoding/json"
	"testing"
)

// A worker was killed while MySQL swapped the names of two columns, which only the table's comment shows.
// The record is as version 1 stores it.
func TestInterruptedAlteration(t *testing.T) {
	const stored = `{"Version":1,"Copy":{"Name":{"Schema":"s","Table":"t"},"Snapshot":7,"Version":"old",
		"Columns":[{"Name":"a","Type":"date","ID":1},{"Name":"b","Type":"date","ID":2}],
		"Next":{"Name":{"Schema":"s","Table":"t"},"Snapshot":7,"Version":"new",
		"Columns":[{"Name":"b","Type":"date","ID":1},{"Name":"a","Type":"date","ID":2}]}}}`
	for version, want := range map[string]string{"old": "a", "new": "b"} {
		var r record
		if err := json.Unmarshal([]byte(stored), &r); err != nil {
			t.Fatal(err)
		}
		found := &Relation{Version: version, Columns: []Column{{Name: "a", Type: "date"}, {Name: "b", Type: "date"}}}
		a := &attempt{catalog: map[string]map[string]*Relation{"s": {"t": found}}}
		got, err := a.auditTable(t.Context(), r.Copy)
		if err != nil || got.column(1).Name != want || got.Snapshot != 7 || got.Next != nil {
			t.Errorf("with the %s comment: %+v, %v", version, got, err)
		}
	}
}
