package builtin

import "github.com/millrace/millrace/operators"

// The tests take the verbs from the registry, as a pipeline does.
var (
	aggregateSpec = registered("aggregate")
	dedupSpec     = registered("dedup")
	dropSpec      = registered("drop")
	filterSpec    = registered("filter")
	joinSpec      = registered("join")
	mapSpec       = registered("map")
	renameSpec    = registered("rename")
	setSpec       = registered("set")
	splitSpec     = registered("split")
	tableSpec     = registered("table")
	topSpec       = registered("top")
	unnestSpec    = registered("unnest")
)

func registered(name string) *operators.Spec {
	s, ok := operators.Default.Lookup(name)
	if !ok {
		panic("importing builtin does not register " + name)
	}
	return s
}
