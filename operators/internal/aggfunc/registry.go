package aggfunc

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/fallback"
)

// Builtins lists Millrace's own functions in documentation order. A new one sets Fallback.
var Builtins = []*Function{Count, Sum, minFunction, maxFunction, avgFunction, distinctFunction,
	approxDistinctFunction, firstFunction, lastFunction, minByFunction, maxByFunction, collectFunction,
	collectDistinctFunction, medianFunction, Percentile, p50Function, p75Function, p90Function, p95Function, p99Function,
	stddevFunction, varianceFunction}

var registry = struct {
	sync.RWMutex
	byName map[string]*Function
}{byName: map[string]*Function{}}

func init() {
	for _, f := range Builtins {
		if err := Register(f); err != nil {
			panic(err)
		}
	}
}

// Register adds a function. It replaces a fallback of the same name, and fails for any other.
func Register(f *Function) error {
	registry.Lock()
	defer registry.Unlock()
	if !fallback.Add(registry.byName, f.Name, f, func(f *Function) bool { return f.Fallback }) {
		return fmt.Errorf("an aggregate function named %s exists already", f.Name)
	}
	return nil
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
