package aggregate

import (
	"testing"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

// TestStoredLayoutGivesLocations reads back the layout of every function over every type.
func TestStoredLayoutGivesLocations(t *testing.T) {
	schema := operatortest.Schema(t, eventSchema+", cost: decimal(2), day: date, raw: bytes, doc: json, tags: [string]")
	c := everyCall(t, schema, nil)
	c.shareSets()
	s := c.readStored(c.layoutText())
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
	const by = "by {ad: string, page: int64} compute "
	for _, c := range []struct {
		stored, call string
		want         string // kept, added or other
	}{
		{by + "sum((price): int64|null), count()", "sum(price)", "kept"},
		{by + "sum(gone: float64), p99(price: int64|null)", "median(price)", "kept"},
		{by + `count() where ad in ["a, b", ") where "]`, `count() where ad in ['a, b',') where ']`, "kept"},
		{by + "collect({a: price}: [{a: int64|null}]), count()", "count()", "kept"},
		{by + "max(hour(seen): int64), count() where ok in Europe/Berlin", "count() where ok", "kept"},
		{by + "max(hour(seen): int64) in Europe/Berlin", "max(hour(seen))", "added"},
		{by + "sum(price: float64|null)", "sum(price)", "added"},
		{by + "sum(price: int64|null) where ok", "sum(price)", "added"},
		{by + "sum(price: int64|null) #masked", "sum(price)", "other"},
		{by + "unregistered(price: int64) keeping {N int64}, count()", "count()", "other"},
		{by + "max(price: int64|null) of a table, count()", "count()", "other"},
		{"by {ad: string} compute count()", "count()", "other"},
	} {
		plan := editedPlan(t, "totals", operatortest.Map{{"v", c.call}}, nil)
		got := "other"
		if e := operator.CallStateOf(plan).EditOf(statestore.StateLayout{Version: 1, Text: c.stored}); e != nil {
			got = []string{"kept", "added"}[len(e.Added())]
		}
		if got != c.want {
			t.Errorf("%s after %s: %s, want %s", c.call, c.stored, got, c.want)
		}
	}
}
