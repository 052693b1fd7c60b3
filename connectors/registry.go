package connectors

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/naming"
)

// Registry is a set of connectors by verb. The zero value is empty and ready.
type Registry struct {
	mu sync.RWMutex
	// sources and sinks are guarded by mu.
	sources map[string]*SourceSpec
	sinks   map[string]*SinkSpec
}

// Default is the registry that RegisterSource and RegisterSink fill.
var Default = &Registry{}

// RegisterSource adds a source to Default. It panics on a nil Plan, or a name that is empty, reserved for
// a built-in, or taken by another source of the program.
func RegisterSource(s *SourceSpec) {
	if err := Default.AddSource(s); err != nil {
		panic(err)
	}
}

// RegisterSink is RegisterSource for sinks.
func RegisterSink(s *SinkSpec) {
	if err := Default.AddSink(s); err != nil {
		panic(err)
	}
}

// AddSource adds a source.
func (r *Registry) AddSource(s *SourceSpec) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sources == nil {
		r.sources = map[string]*SourceSpec{}
	}
	return add(r.sources, naming.Source, s.Name, s, s.Plan != nil)
}

// AddSink adds a sink.
func (r *Registry) AddSink(s *SinkSpec) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sinks == nil {
		r.sinks = map[string]*SinkSpec{}
	}
	return add(r.sinks, naming.Sink, s.Name, s, s.Plan != nil)
}

func add[T any](to map[string]*T, kind naming.Kind, name string, s *T, planned bool) error {
	if name == "" || !planned {
		return fmt.Errorf("connectors: a spec needs a Name and a Plan (name %q)", name)
	}
	if !naming.Add(to, kind, name, s) {
		return fmt.Errorf("connectors: %q is registered twice", name)
	}
	return nil
}

// Source finds a source verb.
func (r *Registry) Source(name string) (*SourceSpec, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s, ok := r.sources[name]
	return s, ok
}

// Sink finds a sink verb.
func (r *Registry) Sink(name string) (*SinkSpec, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s, ok := r.sinks[name]
	return s, ok
}

// Sources returns all sources, sorted by name.
func (r *Registry) Sources() []*SourceSpec {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return sortedByName(r.sources)
}

// Sinks returns all sinks, sorted by name.
func (r *Registry) Sinks() []*SinkSpec {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return sortedByName(r.sinks)
}

// FormatsAmong returns the names of the formats that the source reads.
func (s *SourceSpec) FormatsAmong(all []*codec.Format) []string {
	return formatNames(s.Formats, all, func(f *codec.Format) bool { return f.Reads(s.FormatKinds) })
}

// FormatsAmong returns the names of the formats that the sink writes.
func (s *SinkSpec) FormatsAmong(all []*codec.Format) []string {
	return formatNames(s.Formats, all, func(f *codec.Format) bool { return f.Writes(s.FormatKinds) })
}

func formatNames(named []string, all []*codec.Format, fits func(*codec.Format) bool) []string {
	names := slices.Clone(named)
	for _, f := range all {
		if fits(f) && !slices.Contains(names, f.Name) {
			names = append(names, f.Name)
		}
	}
	return names
}

func sortedByName[T any](specs map[string]*T) []*T {
	all := make([]*T, 0, len(specs))
	for _, name := range slices.Sorted(maps.Keys(specs)) {
		all = append(all, specs[name])
	}
	return all
}
