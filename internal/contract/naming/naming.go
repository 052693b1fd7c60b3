// Package naming decides who gets a name that both a built-in and a program's addition have.
//
// The names of the core built-ins are reserved. Every other built-in gives way to the program, so that a release
// breaks no program by adding one.
package naming

import (
	"slices"
	"strings"
	"sync"
)

// A Kind is a set of things whose names must differ.
type Kind string

// The kinds. Source, Operator and Sink are spelled as dsl.Kind prints them.
const (
	Source    Kind = "source"
	Operator  Kind = "operator"
	Sink      Kind = "sink"
	Format    Kind = "format"
	Function  Kind = "function"
	Aggregate Kind = "aggregate"
)

// reserved lists the core built-ins. It must not grow, since a program may already have any other name.
var reserved = map[Kind][]string{
	Source:   {"file", "generate", "topic"},
	Operator: strings.Fields(`aggregate dedup drop filter join map rename set split table top unnest`),
	Sink:     {"file", "stdout", "topic"},
	Format:   {"csv", "debezium", "json", "jsonl", "lines"},
	Function: strings.Fields(`
		abs all any bool bytes ceil coalesce concat count day decimal duration filter find first float floor
		format_number format_time fromJSON from_unix hasPrefix hasSuffix hash hour idiv indexOf int is_nan join
		json last lastIndexOf len lower map max mean median min minute month none now one parse_time
		regex_extract regex_match repeat replace reverse round second sort split sqrt string substr sum
		timestamp trim trimPrefix trimSuffix truncate uniq unix upper weekday year`),
	Aggregate: strings.Fields(`
		approx_count_distinct avg collect count count_distinct first last max max_by median min min_by
		p50 p75 p90 p95 p99 percentile stddev sum variance`),
}

// Reserved reports whether a program must leave a name to the built-in.
func Reserved(kind Kind, name string) bool { return slices.Contains(reserved[kind], name) }

var builtins sync.Map // its keys are the specs that Builtin got

// Builtin notes that a spec is Millrace's own, and returns it. Packages start in no fixed order, so a program's spec can
// reach a registry before the built-in of the same name.
func Builtin[T any](spec *T) *T {
	builtins.Store(spec, nil)
	return spec
}

func isBuiltin(spec any) bool {
	_, ok := builtins.Load(spec)
	return ok
}

// Add stores a spec under its name, unless it is a built-in that gives way. It reports false if the name is taken, and
// neither spec gives way.
func Add[T any](to map[string]*T, kind Kind, name string, spec *T) bool {
	old, taken := to[name]
	if taken && (Reserved(kind, name) || isBuiltin(old) == isBuiltin(spec)) {
		return false
	}
	if !taken || isBuiltin(old) {
		to[name] = spec
	}
	return true
}
