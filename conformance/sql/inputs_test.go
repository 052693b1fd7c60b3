//go:build unix

package sql

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// All inputs have the same columns, so that names collide in every join.
const (
	schema         = "{id: int32, k: int32|null, n: int64|null, s: string|null, d: decimal(2)|null, f: float64|null, b: bool|null, day: date|null, at: timestamp|null, l: [int32]}"
	postgresSchema = "(id int, k int, n bigint, s text, d numeric(12, 2), f float8, b bool, day date, at timestamptz, l int[])"
)

var (
	inputNames   = []string{"t", "u", "v"}
	inputColumns = scope{{"id", integer}, {"k", integer}, {"n", integer}, {"s", text}, {"d", decimal}, {"f", float}, {"b", boolean}, {"day", date}, {"at", instant}}
)

type row = map[string]any

// A shape is the kind of an input.
type shape int

const (
	stream shape = iota
	table
	timed // a stream with event time
)

// An input is a source with its history.
type input struct {
	name  string
	shape shape
	files [][]byte // the source's file in each run
	rows  [][]row  // what it then holds
}

type dice struct{ *rand.Rand }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

func pick[T any](d dice, from ...T) T { return from[d.IntN(len(from))] }

func (d dice) pick(from ...string) string { return pick(d, from...) }

func (d dice) input(name string, s shape, runs int) input {
	in := input{name: name, shape: s}
	var file []byte
	rows := map[int]row{}
	write := func(r row) {
		line, _ := json.Marshal(r) // plain values
		file = append(append(file, line...), '\n')
	}
	for range runs {
		empty := d.oneIn(10)
		for id := range 8 {
			switch {
			case s == table && rows[id] != nil && (empty || d.oneIn(4)):
				write(row{"op": "d", "before": rows[id]})
				delete(rows, id)
			case empty || d.oneIn(4):
			case s == table:
				rows[id] = d.row(id, s)
				write(row{"op": "u", "after": rows[id]})
			default:
				r := d.row(id, s)
				for range pick(d, 1, 1, 1, 2) {
					rows[len(rows)] = r
					write(r)
				}
			}
		}
		in.files = append(in.files, file)
		in.rows = append(in.rows, slices.AppendSeq([]row{}, maps.Values(rows)))
	}
	return in
}

// row draws from few values, so that rows match and tie.
func (d dice) row(id int, s shape) row {
	r := row{
		"id": id, "k": d.IntN(3), "n": d.IntN(8) - 2, "s": d.pick("", "a", "a", "ab", "B", "é b "), "b": d.oneIn(2),
		"d": json.Number(d.pick("0", "0.1", "0.25", "1", "2.5", "-1.5")), "f": float64(d.IntN(8)-2) / 2,
		"day": d.pick("2023-12-31", "2024-01-31", "2024-02-29", "2024-03-01"),
		"at":  time.Date(2024, 2, 29, 23, 59, 30+5*d.IntN(12), 0, time.UTC),
		"l":   pick(d, []int{}, []int{1}, []int{2, 0, 2}),
	}
	for _, name := range slices.Sorted(maps.Keys(r)) {
		if name != "id" && name != "l" && (name != "at" || s != timed) && d.oneIn(6) {
			r[name] = nil
		}
	}
	return r
}

// source returns the input's line in a pipeline file.
func (in input) source(dir string) string {
	settings := map[shape]string{table: ", format: debezium, table: id", timed: ", event_time: {field: at, out_of_order: 5m}"}
	return fmt.Sprintf("  %s: {file: %s/%[1]s.json, schema: %[3]s%s}\n", in.name, dir, schema, settings[in.shape])
}
