package lifecycle

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

var everyStep = flag.Bool("every-step", false, "leave out no step of TestFaultAtEveryStep")

// TestFaultAtEveryStep kills or freezes a worker before and after the requests that write, from an
// ordinary epoch of two shards through a cut to an epoch of three. Rows arrive all the while. The seed
// chooses a sample of the steps, unless -every-step is set.
func TestFaultAtEveryStep(t *testing.T) {
	stride, seed := testseed.Size(90, 40), testseed.Get(t)
	if *everyStep {
		stride = 1
	}
	for i := range 6 {
		machine, kills := i/2, i%2 == 0
		if !testseed.Full() && !*everyStep && uint64(i) != seed/uint64(stride)%6 {
			continue
		}
		t.Run(fmt.Sprintf("worker=%s,killed=%t", machineName(machine), kills), func(t *testing.T) {
			t.Parallel()
			for at := (moment{machine, 1 + int(seed%uint64(stride))}); !faultAfterCut(t, at, kills); at.step += stride {
				if at.step > 1000 {
					t.Fatal("no step comes after the cut")
				}
			}
		})
	}
}

// faultAfterCut plays one fault, and reports whether the three shards were running by then.
func faultAfterCut(t *testing.T, at moment, kills bool) bool {
	s := rescaling(suspend{at, sessionTimeout + 2*time.Second})
	if kills {
		s = rescaling(kill{at, diskKept}, boot{at.machine})
	}
	var struck layout
	if v := inWorld(t, s, func(w *world) {
		w.playHistory()
		struck = w.fleet.struck
		w.finish()
	}); v != nil {
		t.Fatalf("%s\n\n%v\n%s", v.symptom, s, v.detail)
	}
	return struck.spread() && struck.Shards == 3
}

// rescaling returns a scenario with every kind of sink, in which some events meet the third worker's joining.
func rescaling(events ...event) scenario {
	d := &drawer{Rand: rand.New(rand.NewPCG(1, 0)), keys: 6, clock: firstTime}
	d.pipeline = pipeline{
		endless: true, tasks: 1, statePartitions: 3, workers: 3, pace: 200 * time.Millisecond,
		sources: []source{{name: "s", connector: "topic", splits: 3, outOfOrder: 2 * second}, {name: "t", connector: "topic", splits: 2, table: true}},
		nodes: []node{
			{name: "n1", inputs: [][]string{{"s"}}, verb: aggregate{by: []string{"k"}, compute: []computed{{name: "n", function: "count"}}, window: window{kind: "session", size: 3 * second}}},
			{name: "n2", inputs: [][]string{{"n1"}}, verb: aggregate{by: []string{"k"}, compute: []computed{{name: "all", function: "sum", argument: "n"}}}},
			{name: "n3", inputs: [][]string{{"n2"}, {"t"}}, verb: join{on: [2][]string{{"k"}, {"k"}}, keep: "left", prefix: "t_", endless: true}},
		},
		sinks: []sink{
			{name: "out1", from: "s", connector: "topic", target: "out1"},
			{name: "out2", from: "n1", connector: "file", target: "out2"},
			{name: "out3", from: "n3", connector: "remote", target: "out3", settings: "writers: 1, rows: 0, every: 0s, backlog: 0"},
		},
	}
	d.history = history{d.drawPiece(d.pipeline.sources, 4), boot{0}, boot{1}, regroup{}, d.drawPiece(d.pipeline.sources, 12), boot{2}, pass(2 * time.Second)}
	d.history = append(d.history, events...)
	if !d.isValid() {
		panic(fmt.Sprint("the model gives up on\n", d.scenario))
	}
	return d.scenario
}
