package aggfunc

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/contract/funcnames"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators/columnar"
)

// Builtins lists Millrace's own functions in documentation order.
var Builtins = []*Function{Count, Sum, minFunction, maxFunction, avgFunction, CountDistinct,
	approxDistinctFunction, firstFunction, lastFunction, minByFunction, maxByFunction, Collect,
	collectDistinctFunction, medianFunction, Percentile, p50Function, p75Function, p90Function, p95Function, p99Function,
	exactPercentileFunction, PercentileDisc, stddevFunction, varianceFunction}

var registry = struct {
	sync.RWMutex
	byName map[string]*Function
}{byName: map[string]*Function{}}

// Registered is called after each Register. The verb that documents the functions sets it.
var Registered = func() {}

func init() {
	for _, f := range Builtins {
		if err := Register(naming.Builtin(f)); err != nil {
			panic(err)
		}
	}
}

// Register adds a function. It replaces a built-in of the same name, unless that name is reserved.
func Register(f *Function) error {
	registry.Lock()
	added := naming.Add(registry.byName, naming.Aggregate, f.Name, f)
	holder := registry.byName[f.Name]
	registry.Unlock()
	switch {
	case !added && slices.Contains(Builtins, holder):
		return errors.New("the name is that of a built-in aggregate function; choose another")
	case !added:
		return fmt.Errorf("an aggregate function named %s exists already", f.Name)
	}
	funcnames.AddAggregate(&funcnames.Aggregate{Name: holder.Name, Selects: holder.selects, Constant: holder.TakesConstant(), Result: holder.result})
	if f.PlanArgs != nil {
		funcnames.AddOwn(f.Name)
	}
	Registered()
	return nil
}

// result returns the type of a call.
func (f *Function) result(given []funcnames.Argument) (columnar.Type, error) {
	if len(given) > f.MaxArgs() {
		return columnar.Type{}, fmt.Errorf("too many arguments for %s(%s)", f.Name, f.Params())
	}
	args := make([]Argument, max(f.MaxArgs(), 2))
	for i, a := range given {
		args[i] = Argument{Text: a.Text, Type: a.Type, Object: a.Object}
	}
	plan, err := f.Plan(args)
	if err != nil {
		return columnar.Type{}, err
	}
	return plan.Result, nil
}

// All returns the built-in functions that were not replaced, and then a program's own by name.
func All() []*Function {
	registry.RLock()
	defer registry.RUnlock()
	all := slices.DeleteFunc(slices.Clone(Builtins), func(f *Function) bool { return registry.byName[f.Name] != f })
	for _, name := range slices.Sorted(maps.Keys(registry.byName)) {
		if f := registry.byName[name]; !slices.Contains(Builtins, f) {
			all = append(all, f)
		}
	}
	return all
}

// Lookup finds a function by name.
func Lookup(name string) (*Function, bool) {
	registry.RLock()
	defer registry.RUnlock()
	f, ok := registry.byName[name]
	return f, ok
}

// Names returns the names of all functions, sorted.
func Names() []string {
	registry.RLock()
	defer registry.RUnlock()
	return slices.Sorted(maps.Keys(registry.byName))
}
