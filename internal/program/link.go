package program

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/spec"
)

// ErrStarted is the error of a second Start.
var ErrStarted = errors.New("a pipeline runs once; close it and open it again")

// Link is the service through which the app sources and sinks of one run reach the program. It is safe for concurrent use.
type Link struct {
	graph   *dsl.Graph
	inlets  map[string]*inlet
	outlets map[string]*outlet

	mu      sync.Mutex // guards started, and until then the outlets' newSink
	started bool

	stop    sync.Once
	stopped chan struct{}
	why     error // set before stopped is closed
}

// NewLink returns the link of a graph's app sources and sinks.
func NewLink(g *dsl.Graph) *Link {
	l := &Link{graph: g, inlets: map[string]*inlet{}, outlets: map[string]*outlet{}, stopped: make(chan struct{})}
	source, _ := connectors.Default.Source(appVerb) // either may be the program's own
	sink, _ := connectors.Default.Sink(appVerb)
	for _, n := range g.Nodes {
		switch {
		case n.Verb != appVerb:
		case n.Kind == dsl.Source && source == appSource:
			l.inlets[n.Name] = &inlet{node: n, sends: make(chan send)}
		case n.Kind == dsl.Sink && sink == appSink:
			l.outlets[n.Name] = &outlet{node: n}
		}
	}
	return l
}

// Start ends the time for subscriptions. It fails if a sink has none.
func (l *Link) Start() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.started {
		return ErrStarted
	}
	l.started = true
	for _, name := range slices.Sorted(maps.Keys(l.outlets)) {
		if o := l.outlets[name]; o.newSink == nil {
			e := spec.Errorf(o.node.Pos, "setup", "sink %s has no subscriber", name)
			e.Hint = "call Subscribe before Run"
			return e
		}
	}
	return nil
}

// Stop makes every Send fail that is not being written. Only the first cause counts.
func (l *Link) Stop(cause error) {
	l.stop.Do(func() {
		l.why = cause
		close(l.stopped)
	})
}

// Err returns the cause of Stop, or nil.
func (l *Link) Err() error {
	select {
	case <-l.stopped:
		return l.why
	default:
		return nil
	}
}

// unknown returns the error for a name that is no app source, or no app sink.
func (l *Link) unknown(kind dsl.Kind, name string) error {
	var names []string
	for _, n := range l.graph.Nodes {
		if n.Kind == kind && n.Name == name {
			e := spec.Errorf(n.Pos, "setup", "%s %s has the type %s, so the program cannot reach it", kind, name, n.Verb)
			e.Hint = "use the built-in connector type app"
			return e
		} else if n.Kind == kind {
			names = append(names, n.Name)
		}
	}
	e := spec.Errorf(spec.Pos{File: l.graph.Path}, "unknown-name", "no %s is named %q", kind, name)
	e.Hint = spec.DidYouMean(name, names)
	return e
}

// Mismatch returns the error for a Go type that does not fit the rows of a node.
func Mismatch(n *dsl.Node, cause error) error {
	return spec.Errorf(n.Pos, "type-mismatch", "the Go type does not fit %s %s: %v", n.Kind, n.Name, cause)
}
