package main

import (
	"math"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestMain lets the test's binary be an engine or a node.
func TestMain(m *testing.M) {
	if os.Getenv(roleEnv) != "" {
		main()
		return
	}
	m.Run()
}

// TestCopiesPerEvent guards against copies of an event, which has about 200 bytes: into fresh memory on its way
// from the network and back, and into state.
func TestCopiesPerEvent(t *testing.T) {
	testseed.Long(t)
	t.Setenv("GOGC", "off") // a collection empties the pools
	const rows, leastRounds, mostRounds = 50_000, 6, 24
	ctx := t.Context()
	l, err := openLab(ctx, options{broker: millrace}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer l.close()
	for name, most := range map[string]struct{ freshBytes, changes float64 }{
		"q0":  {100, 0},
		"q15": {150, 0.2},
		"q20": {800, 0.6},
		"q23": {800, 1},
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				if t.Helper(); err != nil {
					t.Fatal(err)
				}
			}
			engine, _, err := l.engine(millrace)
			check(err)
			defer engine.kill()
			j, err := l.newStreamJob(ctx, selected(options{works: choice{name}})[0], &trial{engine: engine})
			check(err)
			check(j.begin(ctx, stage{}.events()))
			// The best round counts, in which no pool or table has grown. The scheduler decides how soon one comes,
			// but a copy shows in all of them.
			fresh, rounds := math.Inf(1), 0
			for ; rounds < leastRounds || fresh > most.freshBytes && rounds < mostRounds; rounds++ {
				before, err := engine.ask(ctx, "allocated")
				check(err)
				_, err = j.feed(ctx, between(rounds*rows, (rounds+1)*rows), nil)
				check(err)
				after, err := engine.ask(ctx, "allocated")
				check(err)
				fresh = min(fresh, float64(after-before)/rows)
			}
			ends, err := j.broker.admin.ListEndOffsets(ctx)
			check(err)
			changes := 0.0
			ends.Each(func(end kadm.ListedOffset) {
				if end.Topic == j.id+".changelog" {
					changes += float64(end.Offset) / float64(rows*rounds)
				}
			})
			if t.Logf("%.0f bytes allocated and %.2f changelog records per event", fresh, changes); fresh > most.freshBytes || changes > most.changes {
				t.Errorf("want at most %+v", most)
			}
		})
	}
}
