package lifecycle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A verb is the model of an operator. Its String is the verb and its settings in YAML.
type verb interface {
	fmt.Stringer
	// apply computes the whole output from the whole of each input.
	apply(in ...relation) relation
}

func verbName(v verb) string {
	name, _, _ := strings.Cut(v.String(), ":")
	return name
}

// An expr applies an operation to a column and a constant. The zero value is the constant true.
type expr struct {
	column, operation string
	constant          any
}

func (e expr) String() string {
	if e.column == "" {
		return "true"
	}
	return fmt.Sprintf("%s %s %#v", e.column, e.operation, e.constant)
}

func (e expr) eval(r row) any {
	if e.column == "" {
		return true
	}
	v := r.values.get(e.column)
	switch {
	case v == nil:
		return nil
	case e.operation == "==":
		return v == e.constant
	}
	a, b := asNumber(v), e.constant.(int64)
	return map[string]any{">": a > b, "<=": a <= b, "+": a + b, "%": a % max(b, 1)}[e.operation]
}

func (e expr) holds(r row) bool { return e.eval(r) == true }

func flow(names []string) string { return "[" + strings.Join(names, ", ") + "]" }

// eachRow applies a stateless step to every row, and to every version of a table.
func eachRow(in relation, columns []column, key []string, step func(row) []row) relation {
	out := in.emptied()
	out.columns, out.key, out.versioned = columns, key, in.versioned && key != nil
	for _, r := range in.rows {
		out.rows = append(out.rows, step(r)...)
	}
	if in.asOf != nil && key != nil {
		out.asOf = func(t int64) relation { return eachRow(in.asOf(t), columns, key, step) }
	}
	return out
}

func where(in relation, keep func(row) bool) relation {
	return eachRow(in, in.columns, in.key, func(r row) []row {
		if keep(r) {
			return []row{r}
		}
		return nil
	})
}

// project keeps the columns from, under the names to.
func project(in relation, from, to []string) relation {
	var columns []column
	for i, name := range from {
		columns = append(columns, column{to[i], in.column(name).kind})
	}
	key := slices.Clone(in.key)
	for i, name := range key {
		at := slices.Index(from, name)
		if at < 0 {
			key = nil
			break
		}
		key[i] = to[at]
	}
	return eachRow(in, columns, key, func(r row) []row {
		kept := values{}
		for i, name := range from {
			kept[to[i]] = r.values[name]
		}
		r.values = kept
		return []row{r}
	})
}

type filter struct{ where expr }

func (f filter) String() string                { return fmt.Sprintf("filter: '%v'", f.where) }
func (f filter) apply(in ...relation) relation { return where(in[0], f.where.holds) }

type split struct{ first, second expr }

func (s split) String() string {
	return fmt.Sprintf("split: {first: '%v', second: '%v'}", s.first, s.second)
}

func (s split) apply(in ...relation) relation {
	return relation{ports: map[string]relation{
		"first":  where(in[0], s.first.holds),
		"second": where(in[0], func(r row) bool { return !s.first.holds(r) && s.second.holds(r) }),
		"rest":   where(in[0], func(r row) bool { return !s.first.holds(r) && !s.second.holds(r) }),
	}}
}

type set struct {
	column string
	value  expr
}

func (s set) String() string { return fmt.Sprintf("set: {%s: '%v'}", s.column, s.value) }

func (s set) apply(in ...relation) relation {
	columns, key := slices.Clone(in[0].columns), in[0].key
	if at := slices.Index(in[0].names(), s.column); at >= 0 {
		columns[at].kind = number
	} else {
		columns = append(columns, column{s.column, number})
	}
	if slices.Contains(key, s.column) {
		key = nil
	}
	return eachRow(in[0], columns, key, func(r row) []row { return []row{r.with(s.column, s.value.eval(r))} })
}

// A remainder is a set that fails on rows whose divisor is 0.
type remainder struct {
	column, divisor string
	routes          bool // failed rows go to the errors port; otherwise they are dropped
}

func (m remainder) String() string {
	action := "drop"
	if m.routes {
		action = "route"
	}
	return fmt.Sprintf("set: {%s: '17 %% %s'}, on_error: %s", m.column, m.divisor, action)
}

func (m remainder) apply(in ...relation) relation {
	fails := func(r row) bool { return r.values.get(m.divisor) == int64(0) }
	out := eachRow(in[0], append(slices.Clone(in[0].columns), column{m.column, number}), in[0].key, func(r row) []row {
		divisor, ok := r.values.get(m.divisor).(int64)
		switch {
		case fails(r):
			return nil
		case !ok:
			return []row{r.with(m.column, nil)}
		}
		return []row{r.with(m.column, 17%divisor)}
	})
	if m.routes {
		failed := where(in[0], fails)
		failed.columns = []column{{"row", guessed}} // error rows are only counted
		out.ports = map[string]relation{"errors": failed}
	}
	return out
}

// A mapping is a map that copies columns.
type mapping struct{ columns []string }

func (m mapping) String() string {
	var entries []string
	for _, name := range m.columns {
		entries = append(entries, name+": "+name)
	}
	return "map: {" + strings.Join(entries, ", ") + "}"
}

func (m mapping) apply(in ...relation) relation { return project(in[0], m.columns, m.columns) }

type drop struct{ column string }

func (d drop) String() string { return "drop: [" + d.column + "]" }

func (d drop) apply(in ...relation) relation {
	kept := without(in[0].names(), d.column)
	return project(in[0], kept, kept)
}

type rename struct{ from, to string }

func (r rename) String() string { return fmt.Sprintf("rename: {%s: %s}", r.from, r.to) }

func (r rename) apply(in ...relation) relation {
	to := in[0].names()
	to[slices.Index(to, r.from)] = r.to
	return project(in[0], in[0].names(), to)
}

type unnest struct{ column string }

func (u unnest) String() string { return "unnest: " + u.column }

func (u unnest) apply(in ...relation) relation {
	columns := slices.Clone(in[0].columns)
	columns[slices.Index(in[0].names(), u.column)].kind = number
	return eachRow(in[0], columns, nil, func(r row) (out []row) {
		elements, _ := r.values.get(u.column).([]any)
		for _, e := range elements {
			out = append(out, r.with(u.column, e))
		}
		return out
	})
}

// union merges streams, or tables, with the same columns.
func union(in ...relation) relation {
	if len(in) == 1 {
		return in[0]
	}
	out := in[0].emptied()
	out.key = nil
	for _, r := range in {
		if !slices.Equal(r.columns, out.columns) {
			panic(undetermined("merged columns differ"))
		}
		out.rows, out.lineage = append(out.rows, r.rows...), out.and(r.lineage)
	}
	return out
}

func without(names []string, unwanted ...string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(unwanted, name) })
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
