package lifecycle

import (
	"flag"
	"fmt"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testseed"
	"github.com/millrace/millrace/operators"

	// The command registers every verb that ships.
	_ "github.com/millrace/millrace/cli"
)

var shrinking = flag.Bool("shrink", true, "shrink a scenario that fails")

func TestLaws(t *testing.T) {
	was := debug.SetGCPercent(400) // every run allocates the buffers of its stores
	t.Cleanup(func() { debug.SetGCPercent(was) })
	for seed := range testseed.Range(testseed.Size(30, 600)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			s := draw(seed)
			if err := s.parses(); err != nil {
				t.Fatalf("a valid pipeline is refused; repeat with -seed %d\n\n%v\n%v", seed, s, err)
			}
			v := play(t, s)
			if v == nil {
				return
			}
			if *shrinking {
				s, v = shrink(t, s, v)
			}
			t.Errorf("%s; repeat with -seed %d\n\n%v\n%s", v.symptom, seed, s, v.detail)
		})
	}
}

func TestEveryVerbIsDrawn(t *testing.T) {
	drawn := map[string]bool{}
	for seed := range uint64(100) {
		p := draw(seed).pipeline.in(nil)
		for _, s := range p.sources {
			drawn["source "+s.connector] = true
		}
		for _, n := range p.nodes {
			drawn["operator "+verbName(n.verb)] = true
		}
		for _, s := range p.sinks {
			drawn["sink "+s.connector] = true
		}
	}
	var registered []string
	for _, spec := range connectors.Default.Sources() {
		registered = append(registered, "source "+spec.Name)
	}
	for _, spec := range operators.Default.List() {
		registered = append(registered, "operator "+spec.Name)
	}
	for _, spec := range connectors.Default.Sinks() {
		registered = append(registered, "sink "+spec.Name)
	}
	if unknown := without(registered, sortedKeys(drawn)...); len(unknown) > 0 {
		t.Errorf("no scenario has %s; the package's comment says where to add a verb", strings.Join(unknown, ", "))
	}
}
