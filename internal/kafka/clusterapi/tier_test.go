package clusterapi

import (
	"slices"
	"strings"
	"testing"
)

func TestTierFaultsAreNoObstacles(t *testing.T) {
	s := Status{From: 1, Controller: 1, Nodes: []Node{
		{ID: 1, State: Up, Voter: true, Tier: TierFaults{Store: "the store is down"}, Filling: &FillingDisk{FullInMs: 200 * 60_000}},
		{ID: 2, State: Up},
		{ID: 3, State: Up},
	}}
	problems := s.Problems()
	if len(problems) != 3 || problems[1] != "node 1: the store is down" || !strings.Contains(problems[2], "full in about 3 hours") {
		t.Errorf("problems: %q", problems)
	}
	if got := s.Obstacles(); !slices.Equal(got, []string{"the metadata quorum has not grown to its full size yet"}) {
		t.Errorf("obstacles: %q", got)
	}
}
