package aggfunc

import (
	"slices"
	"strings"
	"testing"
)

func TestNewBuiltInsAreFallbacks(t *testing.T) {
	released := strings.Fields(`count sum min max avg count_distinct approx_count_distinct first last min_by max_by collect
		median percentile p50 p75 p90 p95 p99 stddev variance`)
	for _, f := range Builtins {
		if f.Fallback == slices.Contains(released, f.Name) {
			t.Errorf("%s: Fallback is %v; set it for all that came after the releases", f.Name, f.Fallback)
		}
	}
}

func TestOwnFunctionReplacesOnlyAFallback(t *testing.T) {
	own := &Function{Name: "newer"}
	t.Cleanup(func() { delete(registry.byName, own.Name) })
	for _, f := range []*Function{{Name: "newer", Fallback: true}, own} {
		if err := Register(f); err != nil {
			t.Fatal(err)
		}
	}
	if f, _ := Lookup("newer"); f != own {
		t.Error("the fallback stayed")
	}
	if Register(&Function{Name: "newer"}) == nil || Register(&Function{Name: "sum"}) == nil {
		t.Error("a name was taken twice")
	}
}
