package expr

import "testing"

func TestMapsAndObjectsDoNotAllocate(t *testing.T) {
	cells := map[string]string{`m {"*": string}`: `[{"key":"a","value":"x"},{"key":"b","value":"y"}]`, "c/id int64": "1", "c/s string": `"s"`, "ns [int64]": "[1,2]"}
	for _, text := range []string{
		`m.a`, `c.s in m`, `to_map(entries(without(m, "a")))`, `merge(m, {z: c.s})`, `[merge(c, {n: 1})]`, `flatten([ns, slice(ns, 1)])`,
	} {
		if n := allocationsPerRow(t, text, cells); n > 0.5 {
			t.Errorf("%s allocates %.1f times a row", text, n)
		}
	}
}
