package meta

import "testing"

func TestUncleanElectionComparesLogs(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ends []LogEnd
		want int32
	}{
		"the longest":                       {[]LogEnd{{1, 4, 10}, {2, 4, 30}, {3, 4, 20}}, 2},
		"a later epoch before a longer log": {[]LogEnd{{1, 5, 10}, {2, 4, 30}, {3, 4, 20}}, 1},
		"the last leader among equals":      {[]LogEnd{{1, 4, 10}, {2, 4, 10}, {3, 4, 10}}, 3},
		"emptied by retention":              {[]LogEnd{{1, 4, 10}, {2, -1, 30}, {3, 4, 20}}, 2},
		"empty before damaged":              {[]LogEnd{{1, -1, -1}, {2, -1, 0}, {3, -1, -1}}, 2},
		"no longer a replica":               {[]LogEnd{{1, 4, 20}, {2, 4, 10}, {3, 4, 10}, {4, 4, 30}}, 1},
		"a live replica has not answered":   {[]LogEnd{{1, 4, 10}, {3, 4, 20}}, -1},
	} {
		s := &scenario{t: t}
		for _, command := range []string{"cluster 3 sync=os", "create a assign=1+2+3", "start 1 rebooted", "start 2 rebooted", "start 3 rebooted"} {
			s.play(command)
		}
		ref := PartitionRef{Topic: s.image.TopicByName("a").ID}
		s.step(Request{Body: ElectLeaders{Unclean: true, Partitions: []PartitionRef{ref}, LogEnds: map[PartitionRef][]LogEnd{ref: c.ends}}})
		if got := s.image.Partition(ref.Topic, 0).Leader; got != c.want {
			t.Errorf("%s: node %d leads, want %d", name, got, c.want)
		}
	}
}
