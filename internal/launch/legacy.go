package launch

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
)

// legacyChoices are the rules that existing state may need, fewest first, each with its effect.
var legacyChoices = []struct {
	rules  dsl.Legacy
	effect string
}{
	{dsl.Legacy{FloatLists: true}, "decimals from lists as float64, so they stay floats in this pipeline; to make them exact"},
	{dsl.Legacy{DebeziumUTC: true}, "keys with times in UTC, so Debezium's dates and times stay in UTC; to read them in the pipeline's zone"},
	{dsl.Legacy{FloatLists: true, DebeziumUTC: true},
		"decimals from lists as float64 and Debezium's times in UTC, so they stay that way; for exact decimals and the pipeline's zone"},
}

// GraphForState returns o.Graph, unless its existing state needs the rules of dsl.Graph.WithLegacy. It then takes
// the rules that keep the most state, and returns a warning. The user chooses when to rebuild the state.
func GraphForState(ctx context.Context, o engine.Options) (best *dsl.Graph, notice string) {
	o.Logger = slog.New(slog.DiscardHandler)
	best = o.Graph
	var lost []string
	most := 0
	for _, choice := range legacyChoices {
		old := o
		if old.Graph = o.Graph.WithLegacy(choice.rules); old.Graph == nil {
			continue
		}
		if lost == nil {
			lost, _ = refusedOperators(ctx, o)
		}
		if len(lost) == most {
			break
		}
		stillLost, ok := refusedOperators(ctx, old)
		kept := slices.DeleteFunc(slices.Clone(lost), func(name string) bool { return slices.Contains(stillLost, name) })
		if ok && len(kept) > most {
			best, most = old.Graph, len(kept)
			notice = fmt.Sprintf("the state of %s holds %s, run once with --rebuild-state %s",
				strings.Join(kept, ", "), choice.effect, strings.Join(kept, " --rebuild-state "))
		}
	}
	return best, notice
}

// refusedOperators returns the operators whose state a run would refuse. ok is false if that cannot
// be told; the run itself then reports why.
func refusedOperators(ctx context.Context, o engine.Options) (names []string, ok bool) {
	states, err := engine.RefusedState(ctx, o)
	if err != nil {
		return nil, false
	}
	for _, s := range states {
		if !s.Sink && !s.Source {
			names = append(names, s.Operator)
		}
	}
	return names, true
}
