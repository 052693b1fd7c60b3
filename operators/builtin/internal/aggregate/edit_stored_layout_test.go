package aggregate

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestStoredLayoutGivesLocations reads back the layout of every function over every type.
func TestStoredLayoutGivesLocations(t *testing.T) {
	schema := operatortest.Schema(t, eventSchema+", cost: decimal(2), day: date, raw: bytes, doc: json, tags: [string]")
	c := everyCall(t, schema, nil)
	c.shareSets()
	s := c.readStored(c.withCalls(c.header))
	if s == nil || s.layout != c.layout || s.elements != c.elements {
		t.Fatalf("%+v, want the layout %v and %d tables of elements", s, c.layout, c.elements)
	}
	for i, want := range c.calls {
		got := s.calls[i]
		if got.id != want.id || got.location.Word != want.location.Word || got.location.Blob != want.location.Blob ||
			got.location.Element != want.location.Element || got.set != want.set || got.bit != want.bit {
			t.Errorf("%s is %+v, want %+v", c.descriptions[i], got, want)
		}
	}
}

func TestEditOf(t *testing.T) {
	type calls = []statelayout.Call
	of := func(function, argument, typ string) statelayout.Call {
		typ, nullable := strings.CutSuffix(typ, "|null")
		return statelayout.Call{Function: function, Args: []statelayout.Argument{{Text: argument, Type: typ, Nullable: nullable}}}
	}
	count, sum, lastHour := statelayout.Call{Function: "count"}, of("sum", "price", "int64|null"), of("max", "hour(seen)", "int64")
	conditional, masked, unregistered, ofTable := sum, sum, of("unregistered", "price", "int64"), of("max", "price", "int64|null")
	conditional.Where, masked.Late, ofTable.OfTable = "ok", string(operator.Masked), true
	unregistered.Accumulator = statelayout.Accumulator{Custom: true, Format: "N int64"}
	for _, c := range []struct {
		stored     calls
		zone       string
		otherKey   bool
		call, want string // kept, added or other
	}{
		{stored: calls{of("sum", "(price)", "int64|null"), count}, call: "sum(price)", want: "kept"},
		{stored: calls{of("sum", "gone", "float64"), of("p99", "price", "int64|null")}, call: "median(price)", want: "kept"},
		{stored: calls{{Function: "count", Where: `ad in ["a, b", ") where "]`}}, call: `count() where ad in ['a, b',') where ']`, want: "kept"},
		{stored: calls{of("collect", "{a: price}", "[{a: int64|null}]"), count}, call: "count()", want: "kept"},
		{stored: calls{lastHour, {Function: "count", Where: "ok"}}, zone: "Europe/Berlin", call: "count() where ok", want: "kept"},
		{stored: calls{lastHour}, zone: "Europe/Berlin", call: "max(hour(seen))", want: "added"},
		{stored: calls{of("sum", "price", "float64|null")}, call: "sum(price)", want: "added"},
		{stored: calls{conditional}, call: "sum(price)", want: "added"},
		{stored: calls{masked}, call: "sum(price)", want: "other"},
		{stored: calls{unregistered, count}, call: "count()", want: "other"},
		{stored: calls{ofTable, count}, call: "count()", want: "other"},
		{stored: calls{count}, otherKey: true, call: "count()", want: "other"},
	} {
		plan := editedPlan(t, "totals", operatortest.Map{{"v", c.call}}, nil)
		stored := plan.StateLayout
		stored.Calls, stored.Zone = c.stored, c.zone
		if c.otherKey {
			stored.Inputs = []statelayout.Input{{Key: stored.Input(0).Key[:1]}}
		}
		got := "other"
		if e := operator.CallStateOf(plan).EditOf(statelayout.Stored{Version: 1, Layout: stored}); e != nil {
			got = []string{"kept", "added"}[len(e.Added())]
		}
		if got != c.want {
			t.Errorf("%s after %s: %s, want %s", c.call, stored, got, c.want)
		}
	}
}
