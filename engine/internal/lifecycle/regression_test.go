package lifecycle

import (
	"fmt"
	"testing"
	"time"
)

// Faults that few seeds find are kept as shrunk scenarios, since a seed means something else after
// every change to the draw.
func TestRegressions(t *testing.T) {
	click := func(id, seconds, v int64) arrive {
		at := firstTime + seconds*second
		return arrive{{source: "s", time: at, values: values{"id": id, "k": "a", "v": v, "at": timestamp(at)}}}
	}
	chain := func(endless bool, port string, first, second verb) pipeline {
		return pipeline{
			endless: endless, tasks: 1, statePartitions: 1,
			sources: []source{{name: "s", connector: "file", splits: 1}},
			nodes:   []node{{name: "n1", inputs: [][]string{{"s"}}, verb: first}, {name: "n2", inputs: [][]string{{"n1"}}, verb: second}},
			sinks:   []sink{{name: "out", from: port, connector: "topic", target: "out"}},
		}
	}
	grouped := func(g string, a arrive) arrive {
		a[0].values["g"] = g
		return a
	}
	changes := func(seconds int64, keys ...string) (a arrive) {
		at := firstTime + seconds*second
		for _, k := range keys {
			a = append(a, record{source: "t", time: at, values: values{"k": k, "v": seconds, "at": timestamp(at)}})
		}
		return a
	}
	sessions := aggregate{compute: []computed{{name: "n", function: "count"}}, window: window{kind: "session", size: 8 * second}}
	sessionSums := aggregate{compute: []computed{{name: "n", function: "sum", argument: "v"}}, window: sessions.window}
	var manyEpochs arrive // of sessions with five rows
	for i := range int64(9000) {
		manyEpochs = append(manyEpochs, click(10+i, i+i/5*10, 0)...)
	}
	for name, s := range map[string]scenario{
		"the second run wrote a provisional error row again, without its record": {
			chain(false, "n2.errors", dedup{by: []string{"id"}, within: second}, remainder{"x", "v", true}),
			history{click(1, 0, 0), run{}, arrive{}},
		},
		"the summary of a stopped run left out an outdated row": {
			chain(true, "n2", sessions, filter{}),
			history{click(1, 0, 0), run{}, follow{}, click(2, 5, 0), run{}},
		},
		"an outdated error row was never counted once the pipeline followed its files": {
			chain(true, "n2.errors", sessionSums, remainder{"x", "n", true}),
			history{click(1, 0, 0), run{}, follow{}, click(2, 5, 0), run{}},
		},
		"a stop left out an outdated row that its pass had seen at an earlier watermark": {
			pipeline{
				tasks: 1, statePartitions: 1, endless: true, bounded: true,
				sources: []source{{name: "s", connector: "file", splits: 1, outOfOrder: 5 * second}},
				nodes: []node{{name: "n1", inputs: [][]string{{"s"}}, verb: aggregate{
					by: []string{"g"}, compute: []computed{{name: "n1a", function: "avg", argument: "v"}},
					window: window{kind: "hopping", size: 10 * second, step: 5 * second, lateness: 3 * second},
				}}},
				sinks: []sink{{name: "out1", from: "n1", connector: "topic", target: "out1"}},
			},
			history{
				grouped("x", click(14, 25, 8)), grouped("b", click(15, 25, 3)), run{}, follow{},
				grouped("x", click(20, 23, 9)), grouped("b", click(21, 27, 5)), budget{epochBytes: 64 << 20, checkpoint: time.Second},
			},
		},
		"short of memory, a rebuild closed the windows that an empty partition held open": {
			pipeline{
				endless: true, tasks: 1, statePartitions: 1,
				sources: []source{{name: "s", connector: "topic", splits: 2}},
				nodes:   []node{{name: "n1", inputs: [][]string{{"s"}}, verb: sessions}},
				sinks:   []sink{{name: "out", from: "n1", connector: "topic", target: "out"}},
			},
			history{budget{epochBytes: 1 << 20, checkpoint: time.Hour}, click(1, 0, 0), click(2, 30, 0), click(3, 60, 0), run{}, changelogLoss{wipes: true}},
		},
		"beside a topic, a rebuild wrote the last results of a file that had ended again": {
			pipeline{
				endless: true, tasks: 1, statePartitions: 1,
				sources: []source{{name: "s", connector: "file", splits: 1, ends: true}, {name: "t", connector: "topic", splits: 1}},
				nodes:   []node{{name: "n1", inputs: [][]string{{"s"}}, verb: sessions}, {name: "n2", inputs: [][]string{{"t"}}, verb: sessions}},
				sinks:   []sink{{name: "out", from: "n1", connector: "topic", target: "out"}, {name: "out2", from: "n2", connector: "topic", target: "out2"}},
			},
			history{
				budget{stateBytes: 64 << 20, epochBytes: 1, checkpoint: time.Hour}, manyEpochs,
				arrive{{source: "t", time: firstTime, values: values{"id": int64(4), "k": "a", "at": timestamp(firstTime)}}}, run{}, changelogLoss{wipes: true},
			},
		},
		"after a crash of all shards, a lookup did not wait for the table's backlog": {
			pipeline{
				endless: true, tasks: 1, statePartitions: 2, workers: 2, opening: openingKilled, pace: time.Millisecond,
				sources: []source{{name: "s", connector: "topic", splits: 1}, {name: "t", connector: "topic", splits: 1, table: true}},
				nodes: []node{
					{name: "n1", inputs: [][]string{{"t"}}, verb: aggregate{by: []string{"g"}, compute: sessions.compute}},
					{name: "n2", inputs: [][]string{{"s"}, {"n1"}}, verb: join{on: [2][]string{{"k"}, {"g"}}, keep: "inner", prefix: "t_", endless: true}},
				},
				sinks: []sink{{name: "out", from: "n2", connector: "topic", target: "out"}},
			},
			history{append(click(1, 0, 0), record{source: "t", time: firstTime, values: values{"k": "x", "g": "a", "at": timestamp(firstTime)}})},
		},
		"shards began a truncation of several steps again and again": {
			pipeline{
				endless: true, tasks: 1, statePartitions: 2, workers: 2, opening: openingStopped, pace: time.Millisecond,
				sources: []source{{name: "s", connector: "topic", splits: 1}, {name: "t", connector: "journal", splits: 1, table: true}},
				nodes:   []node{{name: "n1", inputs: [][]string{{"s"}, {"t"}}, verb: join{on: [2][]string{{"k"}, {"k"}}, keep: "left", prefix: "t_", endless: true}}},
				sinks:   []sink{{name: "out", from: "n1", connector: "topic", target: "out"}},
			},
			history{
				budget{epochBytes: 1 << 20, checkpoint: time.Second}, regroup{}, changes(1, "a", "b", "c", "d"), run{},
				arrive{{source: "t", time: firstTime + 2*second, values: values{"at": timestamp(firstTime + 2*second)}, truncates: true}}, changes(3, "a"), click(1, 4, 0), click(2, 60, 0),
			},
		},
	} {
		if v := play(t, s); v != nil {
			t.Errorf("%s: %s\n\n%v\n%s", name, v.symptom, s, v.detail)
		}
	}
}

// A hold between two commits of a rebuild made the run forget --rebuild-state, so it then refused its own file.
func TestHoldDuringARebuild(t *testing.T) {
	t.Parallel()
	counting := func(by string) verb {
		return aggregate{by: []string{by}, compute: []computed{{name: "n", function: "count"}}}
	}
	p := pipeline{
		endless: true, tasks: 1, statePartitions: 1,
		sources: []source{{name: "t", connector: "topic", splits: 1, table: true}},
		nodes:   []node{{name: "n1", inputs: [][]string{{"t"}}, verb: counting("g"), edit: 1, edited: counting("v")}},
		sinks:   []sink{{name: "out", from: "n1", connector: "topic", target: "out"}},
	}
	var rows arrive
	for i := range int64(20) {
		rows = append(rows, record{source: "t", time: firstTime, values: values{"id": i, "k": fmt.Sprint("k", i), "g": "a", "v": i, "at": timestamp(firstTime)}})
	}
	for step := 1; step <= 12; step++ {
		s := scenario{p, history{rows, run{}, budget{epochBytes: 300, checkpoint: time.Second}, edit(1), recess{step: step, hold: true}}}
		if v := play(t, s); v != nil {
			t.Fatalf("%s\n\n%v\n%s", v.symptom, s, v.detail)
		}
	}
}
