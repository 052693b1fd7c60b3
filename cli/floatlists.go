package cli

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
)

// graphForState returns o.Graph, unless its existing state needs the types of dsl.Graph.WithFloatLists.
// An upgrade then keeps the state, and the user chooses when to rebuild it.
func (a *app) graphForState(ctx context.Context, o engine.Options) *dsl.Graph {
	g, kept := floatListState(ctx, o)
	if kept != nil {
		a.term.warn("notice", fmt.Sprintf("the state of %s holds decimals from lists as float64, so they stay floats in this pipeline; to make them exact, run once with --rebuild-state %s",
			strings.Join(kept, ", "), strings.Join(kept, " --rebuild-state ")))
	}
	return g
}

// floatListState is graphForState without the warning. kept names the operators that need the old types.
func floatListState(ctx context.Context, o engine.Options) (_ *dsl.Graph, kept []string) {
	exact, old := o.Graph, o.Graph.WithFloatLists()
	if old == nil {
		return exact, nil
	}
	o.Logger = slog.New(slog.DiscardHandler)
	lost, ok := refusedOperators(ctx, o)
	if !ok || len(lost) == 0 {
		return exact, nil
	}
	o.Graph = old
	stillLost, ok := refusedOperators(ctx, o)
	kept = slices.DeleteFunc(lost, func(name string) bool { return slices.Contains(stillLost, name) })
	if !ok || len(kept) == 0 {
		return exact, nil
	}
	return old, kept
}

// refusedOperators returns the operators whose state a run would refuse. ok is false if that cannot
// be told; the run itself then reports why.
func refusedOperators(ctx context.Context, o engine.Options) (names []string, ok bool) {
	states, err := engine.PlanState(ctx, o)
	for _, s := range states {
		if s.Refused && !s.Sink {
			names = append(names, s.Operator)
		}
	}
	return names, err == nil
}
