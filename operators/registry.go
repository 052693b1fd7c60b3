package operators

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/contract/naming"
)

// Registry is a set of operators by name. The zero value is empty and ready to use, so
// tests can have their own.
type Registry struct {
	mu sync.RWMutex
	// byName is guarded by mu.
	byName map[string]*Spec
}

// Default is the registry that Register fills and the command line uses.
var Default = &Registry{}

// Register adds an operator to the default registry. It is meant for init
// functions and panics on a name that is empty, taken, or without a Plan.
func Register(s *Spec) {
	if err := Default.Add(s); err != nil {
		panic(err)
	}
}

// Add adds an operator.
func (r *Registry) Add(s *Spec) error {
	if s.Name == "" || s.Plan == nil {
		return fmt.Errorf("operators: a spec needs a Name and a Plan (name %q)", s.Name)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byName == nil {
		r.byName = map[string]*Spec{}
	}
	if !naming.Add(r.byName, naming.Operator, s.Name, s) {
		return fmt.Errorf("operators: %q is registered twice", s.Name)
	}
	return nil
}

// Lookup finds an operator by name.
func (r *Registry) Lookup(name string) (*Spec, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s, ok := r.byName[name]
	return s, ok
}

// List returns all specs, sorted by name.
func (r *Registry) List() []*Spec {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.SortedFunc(maps.Values(r.byName), func(a, b *Spec) int { return cmp.Compare(a.Name, b.Name) })
}
