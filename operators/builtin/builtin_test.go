package builtin

import (
	"errors"
	"flag"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/operators/spec"
)

// Each case gets few random runs, unless -operatortest.trials is given.
func TestMain(m *testing.M) {
	if err := flag.Set("operatortest.trials", strconv.Itoa(testseed.Size(2, 10))); err != nil {
		panic(err)
	}
	debug.SetGCPercent(400) // each run opens a store, whose buffers are soon garbage
	m.Run()
}

// The tests take the verbs from the registry, as a pipeline does.
var (
	aggregateSpec = registered("aggregate")
	dedupSpec     = registered("dedup")
	dropSpec      = registered("drop")
	filterSpec    = registered("filter")
	joinSpec      = registered("join")
	matchSpec     = registered("match")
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

// TestErrorsAreCollected: a plan reports all errors of its configuration at once, in a fixed order.
func TestErrorsAreCollected(t *testing.T) {
	type config = operatortest.Config
	for _, c := range []struct {
		spec   *operators.Spec
		config config
		want   []string // where the errors are
	}{
		{dedupSpec, config{"by": []string{"x", "y"}, "within": "1500ns", "lateness": "1ns"}, []string{"by[0]", "by[1]", "within", "lateness"}},
		{tableSpec, config{"key": "x", "order": "y", "delete": "amount"}, []string{"key[0]", "order", "delete"}},
		{topSpec, config{"rows": 1, "by": "x", "window": config{"tumbling": "0s"}, "order": "y"}, []string{"by[0]", "window.tumbling", "order[0]"}},
		{aggregateSpec, config{"by": "x", "window": config{"last": "1m"}, "emit": "on_change", "compute": operatortest.Map{{"a", "sum(y)"}, {"b", "f()"}}},
			[]string{"by[0]", "emit", "compute.a", "compute.b"}},
	} {
		_, err := operatortest.Case{Spec: c.spec, Config: c.config, Schema: operatortest.Schema(t, saleSchema)}.TryPlan()
		errs, _ := errors.AsType[spec.Errors](err)
		var got []string
		for _, e := range errs {
			got = append(got, e.Pos.File)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: errors at %v, want %v:\n%v", c.spec.Name, got, c.want, err)
		}
	}
}
