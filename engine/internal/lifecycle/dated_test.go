package lifecycle

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// The laws for a stream that is joined with a dated table, whose versions all precede the first start.

func TestDatedTableLaws(t *testing.T) { playSeeds(t, datedScenario, testseed.Size(2, 20)) }

func TestRewindsOfDatedTables(t *testing.T) {
	playSeeds(t, withRewinds(datedScenario), testseed.Size(1, 6))
}

// A rewind did not write a file's rows again: their quiet table had followed them, so they did not wait for it.
func TestRewindOfAFileJoinedWithATable(t *testing.T) {
	playSeeds(t, func(uint64) scenario { return withRewinds(datedScenario)(26) }, 1)
}

func datedScenario(seed uint64) scenario {
	return drawWith(seed, func(d *drawer) {
		if seed%4 == 3 {
			d.drawFleet()
		} else {
			d.drawSingle()
		}
		sources := d.pipeline.sources
		stream := slices.IndexFunc(sources, func(s source) bool { return !s.table })
		table := slices.IndexFunc(sources, func(s source) bool { return s.table && s.connector == "topic" && !s.history })
		if stream < 0 || table < 0 {
			panic(undetermined("the sources allow no temporal join"))
		}
		sources[table].dated = true
		d.ports = d.model(len(d.history))
		l, r := sources[stream].name, sources[table].name
		if d.ports[r].grows {
			panic(undetermined("the table changes after the first start"))
		}
		d.addEvaluated(d.nextVerb(l, r).join(), []string{l}, []string{r})
	})
}
