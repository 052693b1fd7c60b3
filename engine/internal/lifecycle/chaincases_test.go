package lifecycle

import (
	"testing"
	"time"
)

// TestChainsThatFailed plays scenarios that once broke law 17.
func TestChainsThatFailed(t *testing.T) {
	pass := func(name, from string) node { return node{name: name, inputs: [][]string{{from}}, verb: filter{}} }
	once := func(name, from string) node {
		return node{name: name, inputs: [][]string{{from}}, verb: dedup{[]string{"k"}, second, 0}}
	}
	users := node{name: "table", inputs: [][]string{{usersTopic}}, verb: versions{computed: true}}
	joined := func(from string) node {
		return node{name: "joined", inputs: [][]string{{from}, {users.name}}, verb: joinByTime("left")}
	}
	var id int64
	send := func(topic, k string, seconds int64) inflow {
		id++
		return inflow{rows: []record{chainRecord(topic, 0, id, k, 5, firstTime+seconds*second)}}
	}
	for name, s := range map[string]chainScenario{
		// The last result never came: a pipeline did not commit a watermark that had risen without new records.
		"a copy in the middle": {
			chainOf([]node{once("first", "a")}, []node{pass("copy", "first")}, []node{once("last", "copy")}),
			[]chainStep{send("a", "a", 0)},
		},
		// Rows were joined with null after the rewind: the deletes that set the table back were dated at the present.
		"a rewind of a table's writer": {
			chainOf([]node{pass("copy", "a"), users}, []node{joined("copy")}),
			[]chainStep{catchUp{}, badDeploy{node: "copy", inflow: send(usersTopic, "a", 0)}, send("a", "a", 1)},
		},
		// The rewind was refused for good, because the killed worker seemed to wait with the bad file.
		"a killed bad version": {
			chainOf([]node{pass("copy", "a")}, []node{once("last", "copy")}),
			[]chainStep{badDeploy{node: "copy", inflow: send("a", "a", 0), meanwhile: halt{0, 1, true}}},
		},
		// A query lacked a row without a word: the mark of a rewind outlasted the return to a point before it.
		"a rewind to before another": {
			chainOf([]node{pass("copy", "a")}, []node{pass("last", "copy")}),
			[]chainStep{
				send("a", "a", 0), catchUp{}, lull(2 * time.Second), send("a", "b", 1), catchUp{}, lull(2 * time.Second), rewindFile{file: 1}, lull(time.Second),
				badDeploy{node: "copy", inflow: send("a", "c", 2), margin: 2 * time.Second},
			},
		},
		// A query counted the rows of the first bad deploy without a word: a repeated rewind replaced the inexact mark.
		"a repeated rewind to before another": {
			chainOf([]node{pass("copy", "a")}, []node{pass("last", "copy")}),
			[]chainStep{
				send("a", "a", 0), catchUp{}, badDeploy{node: "copy", margin: time.Minute}, lull(2 * time.Second),
				send("a", "b", 1), lull(2 * time.Second), send("a", "c", 2), lull(time.Second), rewindFile{file: 1}, lull(time.Second),
				badDeploy{node: "copy", margin: 3 * time.Second, killedAt: 1000},
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if v := s.play(t); v != nil {
				t.Errorf("%s\n\n%s", v.symptom, v.detail)
			}
		})
	}
}

// chainOf returns a chain with the nodes of each file, and the simplest settings.
func chainOf(files ...[]node) chain {
	topic := chainTopic{partitions: 1, idle: second, key: "k"}
	c := chain{fileOf: map[string]int{}, topics: map[string]chainTopic{"a": topic, usersTopic: topic}}
	for file, nodes := range files {
		c.files = append(c.files, chainFile{workers: 1})
		c.nodes = append(c.nodes, nodes...)
		for _, n := range nodes {
			c.fileOf[n.name], c.topics[n.name] = file, topic
		}
	}
	return c
}
