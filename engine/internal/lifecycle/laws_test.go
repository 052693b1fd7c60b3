package lifecycle

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"

	// The command registers every verb that ships.
	_ "github.com/millrace/millrace/cli"
)

var shrinking = flag.Bool("shrink", true, "shrink a scenario that fails")

func TestLaws(t *testing.T) { playSeeds(t, draw, testseed.Size(5, 150)) }

// TestShards holds the same laws for a pipeline that several workers share.
func TestShards(t *testing.T) { playSeeds(t, drawShared, testseed.Size(1, 20)) }

func playSeeds(t *testing.T, draw func(seed uint64) scenario, seeds int) {
	for seed := range testseed.Range(seeds) {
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
				s, v = shrink(s, v, func(s scenario) *violation { return play(t, s) })
			}
			t.Errorf("%s; repeat with -seed %d\n\n%v\n%s", v.symptom, seed, s, v.detail)
		})
	}
}

func TestEveryVerbIsDrawn(t *testing.T) {
	var missing []string
	for _, spec := range connectors.Default.Sources() {
		if naming.Reserved(naming.Source, spec.Name) { // the others need a server
			missing = append(missing, "source "+spec.Name)
		}
	}
	for _, spec := range operators.Default.List() {
		missing = append(missing, "operator "+spec.Name)
	}
	for _, spec := range connectors.Default.Sinks() {
		if naming.Reserved(naming.Sink, spec.Name) {
			missing = append(missing, "sink "+spec.Name)
		}
	}
	for seed := uint64(0); seed < 100 && len(missing) > 0; seed++ {
		p := draw(seed).pipeline.in(nil)
		for _, s := range p.sources {
			missing = without(missing, "source "+s.connector)
		}
		for _, n := range append(p.nodes, overScenario(seed).pipeline.in(nil).nodes...) {
			missing = without(missing, "operator "+verbName(n.verb))
		}
		for _, s := range p.sinks {
			missing = without(missing, "sink "+s.connector)
		}
	}
	if len(missing) > 0 {
		t.Errorf("no scenario has %s; the package's comment says where to add a verb", strings.Join(missing, ", "))
	}
}
