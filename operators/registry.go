package operators

import (
	"fmt"
	"sort"
	"sync"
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
	if _, taken := r.byName[s.Name]; taken {
		return fmt.Errorf("operators: %q is registered twice", s.Name)
	}
	r.byName[s.Name] = s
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
	all := make([]*Spec, 0, len(r.byName))
	for _, s := range r.byName {
		all = append(all, s)
	}
	sort.Slice(all, func(i, j int) bool { return all[i].Name < all[j].Name })
	return all
}
