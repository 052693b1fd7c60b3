package dbcopy

import (
	"reflect"
	"testing"
)

func TestAComparisonWaitsForEveryTable(t *testing.T) {
	shared := &Copy{}
	source, sink := &Link{Copy: shared}, &Link{Copy: shared}
	shared.Source = source
	var c Comparison
	c.Add("copy", sink)
	tables := []*Table{{ID: "1", Name: "same"}, {ID: "2", Name: "other"}, {ID: "3", Name: "refused"}}
	unequal, suspended := Difference{Table: tables[1], Extra: 1}, []Suspension{{Name: "refused"}}
	for i, step := range []func(){
		func() { source.SetTables(tables) },
		func() { sink.SetSuspended([]Suspension{{Name: "refused", Retrying: true}}) },
		func() { sink.Compared(shared.Comparison, unequal) },
		func() { sink.Compared(shared.Comparison, unequal) },
		func() { sink.Compared(shared.Comparison+1, Difference{Table: tables[0]}) }, // an earlier run has left it in the outbox
		func() { sink.Compared(shared.Comparison, Difference{Table: tables[0]}) },
		func() { sink.SetSuspended(suspended) },
	} {
		if got := c.Outcomes(); got != nil {
			t.Fatalf("before step %d: %+v", i, got)
		}
		step()
	}
	want := []Outcome{{Sink: "copy", Equal: 1, Unequal: []Difference{unequal}, Suspended: suspended}}
	if got := c.Outcomes(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
