package addition

import (
	"log/slog"
	"reflect"
	"slices"
	"sync"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/operators/spec"
)

// The plans of operators and sinks carry their warnings. Sources and functions have no such place, so theirs are noted here.

type note struct {
	Addition
	texts []string
}

var noted struct {
	sync.Mutex
	all []note
}

// Note keeps what package bind has found doubtful in the types of a source or a function.
func Note(kind, name string, texts []string) {
	if len(texts) == 0 {
		return
	}
	noted.Lock()
	defer noted.Unlock()
	noted.all = append(noted.all, note{New(kind, name), texts})
}

// NoteFunc calls Note for the parameters and the result of a function that has been registered.
func NoteFunc(name string, fn reflect.Type) {
	var texts []string
	for _, t := range append(slices.Collect(fn.Ins()), fn.Out(0)) {
		if layout, err := bind.OfType(t); err == nil {
			texts = append(texts, layout.Warnings()...)
		}
	}
	Note(Function, name, texts)
}

// Warnings returns the notes on the additions that a graph uses, each at its first use. dsl.Lint has the other warnings.
func Warnings(g *dsl.Graph) (warnings spec.Errors) {
	noted.Lock()
	defer noted.Unlock()
	for _, n := range noted.all {
		if i := slices.IndexFunc(g.Nodes, n.UsedBy); i >= 0 {
			warnings = append(warnings, bind.Warn(g.Nodes[i].Pos, n.Name, n.texts)...)
		}
	}
	return warnings
}

// Log logs all warnings about the Go types that a graph uses.
func Log(logger *slog.Logger, g *dsl.Graph) {
	warnings := Warnings(g)
	for _, n := range g.Nodes {
		switch n.Kind {
		case dsl.Operator:
			warnings = append(warnings, n.Op.Warnings...)
		case dsl.Sink:
			warnings = append(warnings, n.Sink.Warnings...)
		}
	}
	for _, w := range warnings {
		if w.Rule == bind.WarningRule {
			logger.Warn(w.Msg)
		}
	}
}
