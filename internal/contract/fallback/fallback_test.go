package fallback

import "testing"

func TestOwnWinsInEitherOrder(t *testing.T) {
	own, builtin := new(false), new(true)
	for _, c := range []struct {
		first, second, kept *bool
		ok                  bool
	}{{own, builtin, own, true}, {builtin, own, own, true}, {own, new(false), own, false}, {builtin, new(true), builtin, false}} {
		specs, isFallback := map[string]*bool{}, func(spec *bool) bool { return *spec }
		if Add(specs, "http", c.first, isFallback); Add(specs, "http", c.second, isFallback) != c.ok || specs["http"] != c.kept {
			t.Errorf("fallback %v, then %v: kept %v", *c.first, *c.second, *specs["http"])
		}
	}
}
