package apitest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

type stock struct {
	Bins []map[string]*int
	Tags map[string]struct {
		Seen bool
		Sub  map[string]string
	}
	Last int
}

type tagged struct {
	ID   int
	Tags map[string]int
}

var storedTags = make(chan tagged, 10)

func init() {
	millrace.Func("show_map", func(m map[string]float32) string { return fmt.Sprint(m) })
	millrace.Func("make_map", func(n int) map[string]int { return map[string]int{"b": n, "": 0, "a": -n} })
	millrace.Func("same_stock", func(s stock) stock { return s })
	millrace.Func("maybe_map", func(m *map[string]int) *map[string]int { return m })
	millrace.Func("doubled", func(m map[string]int) map[string]int {
		for key := range m {
			m[key] *= 2
		}
		return m
	})
	millrace.Source("tags_in", func(_ context.Context, _ struct{}, from int, emit func(int, ...tagged) error) error {
		if from > 0 {
			return nil
		}
		return emit(1, tagged{2, map[string]int{"z": 1, "y": 2}})
	})
	millrace.Sink("tags_out", func(struct{}) (millrace.Writer[tagged], error) {
		return millrace.Writer[tagged]{Write: func(_ context.Context, batch []millrace.Change[tagged]) error {
			for _, c := range batch {
				storedTags <- c.Row
			}
			return nil
		}}, nil
	})
}

// A function took a map for a struct without fields, and so lost every entry.
func TestFuncTakesAndReturnsMaps(t *testing.T) {
	t.Parallel()
	const stock = `{"bins":[{"a":1,"b":null},{}],"tags":{"t":{"seen":true,"sub":{"k":"v"}}},"last":7}`
	for expression, want := range map[string]string{
		`show_map({b: 1, a: 2.5})`:                    `map[a:2.5 b:1]`,
		`show_map(make_map(3))`:                       `map[:0 a:-3 b:3]`,
		`show_map(fromJSON('{"a": 1}'))`:              `map[a:1]`,
		`make_map(3)`:                                 `{"":0,"a":-3,"b":3}`,
		`make_map(3).b + 100`:                         `103`,
		`same_stock(` + stock + `)`:                   stock,
		`same_stock({bins: nil, tags: nil, last: 7})`: `{"bins":[],"tags":{},"last":7}`,
		`[maybe_map(nil), maybe_map({a: 1})]`:         `[null,{"a":1}]`,
		`show_map({a: "x"})`:                          `a in argument 1 of show_map must be float64, got string`,
		`show_map(to_map({a: "x"}))`:                  `a value of argument 1 of show_map must be float64, got string`,
		`show_map(1)`:                                 `must be {float64}, got int64`,
		`show_map({a: 1e39})`:                         `1e+39 does not fit float32`,
	} {
		if out, _ := command(t, "", "eval", expression); !strings.Contains(out, want) {
			t.Errorf("%s: got %s, want %s", expression, out, want)
		}
	}
}

func TestMapsPassEveryDoor(t *testing.T) {
	t.Parallel()
	const yaml = `
pipeline: maps
sources:
  in: {app: {}, schema: {id: int64, tags: {"*": int64}}}
operators:
  twice: {from: in, map: {id: id, tags: doubled(tags)}}
  latest: {from: twice, table: {key: id}}
sinks:
  out: {from: latest, app: {}}
`
	sent, want := tagged{1, map[string]int{"b": 1, "a": 2}}, tagged{1, map[string]int{"b": 2, "a": 4}}
	tried, err := millrace.Try[tagged](yaml, sent)
	succeeds(t, err)
	same(t, tried, []tagged{want})

	p := open(t, strings.Replace(yaml, "operators:", "  own: {tags_in: {}}\noperators:", 1)+"  own: {from: own, tags_out: {}}\n")
	changes := listen[tagged](t, p, "out")
	start(t, p)
	succeeds(t, millrace.Send(t.Context(), p, "in", sent))
	same(t, testwait.Receive(t, "a change", changes).Row, want)
	got, err := millrace.Get[tagged](t.Context(), p, "latest", 1)
	succeeds(t, err)
	same(t, got, []tagged{want})
	same(t, testwait.Receive(t, "the stored tags", storedTags), tagged{2, map[string]int{"z": 1, "y": 2}})
}
