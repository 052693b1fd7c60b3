package clusterapi

import (
	"slices"
	"testing"
)

// With one node of three alive, the in-sync counts of the first failure were shown as current,
// and nothing said that writes fail.
func TestProblemsAsNodesFail(t *testing.T) {
	s := Status{From: 2, Controller: 2, Nodes: []Node{
		{ID: 1, Address: "a:9190", Voter: true, State: Up},
		{ID: 2, Address: "b:9190", Voter: true, State: Up},
		{ID: 3, Address: "c:9190", Voter: true, State: Down},
	}, Replication: Replication{Shortfalls: []Shortfall{{InSync: 2, Replicas: 3, Partitions: 78}}}}
	check := func(lacksMajority bool, want ...string) {
		t.Helper()
		if got := s.Problems(); !slices.Equal(got, want) || s.LacksMajority() != lacksMajority {
			t.Errorf("lacks a majority: %t\ngot  %q\nwant %q", s.LacksMajority(), got, want)
		}
	}
	const down, short = "node 3 is down (c:9190)", "78 partitions have 2 of 3 replicas in sync"
	check(false, down, short)
	s.Controller = -1
	check(false, down, s.WhyNoController(), short)
	s.Nodes[0].State = Unreachable
	check(true, "writes with acks=all, commits and pipelines stop: node 2 reaches only 1 of 3 voters",
		"node 1 does not answer at a:9190, as seen from node 2", down)
}
