package pipelines

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

// locals holds the latest run of each pipeline of this process. It is safe for concurrent use.
type locals struct {
	mu     sync.Mutex
	byName map[string]*run
}

// put replaces the run of the same name or, if alone, all runs.
func (l *locals) put(r *run, alone bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if alone || l.byName == nil {
		l.byName = map[string]*run{}
	}
	l.byName[r.graph.Name] = r
}

func (l *locals) remove(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byName, name)
}

// get returns nil if the pipeline does not belong to this process.
func (l *locals) get(name string) *run {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byName[name]
}

// all returns the runs by name.
func (l *locals) all() []*run {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.SortedFunc(maps.Values(l.byName), func(a, b *run) int { return cmp.Compare(a.graph.Name, b.graph.Name) })
}
