package status

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/meta"
)

func TestATroubleIsAsOldAsItsOldestPartition(t *testing.T) {
	var h history
	im, now, topic := meta.NewImage(), time.Now(), meta.ID{1}
	state := func(index, epoch, leader int32) meta.Record {
		return &meta.Partition{Topic: topic, Index: index, Epoch: epoch, Leader: leader, Replicas: []meta.Replica{{NodeID: 1}}}
	}
	for i, step := range []struct {
		records []meta.Record
		want    time.Duration
	}{
		{[]meta.Record{&meta.TopicRecord{ID: topic, Name: "t"}, state(0, 0, -1), state(1, 0, 1)}, time.Minute},
		{[]meta.Record{state(1, 1, -1)}, 2 * time.Minute},
		{[]meta.Record{state(0, 1, 1)}, 2 * time.Minute},
		{[]meta.Record{state(1, 2, 1)}, 0},
	} {
		var err error
		if im, err = im.Apply(im.Index()+1, step.records); err != nil {
			t.Fatal(err)
		}
		h.observe(im, now)
		if now = now.Add(time.Minute); h.ages(now).Offline != step.want {
			t.Errorf("step %d: offline for %v, want %v", i, h.ages(now).Offline, step.want)
		}
	}
}

// Node 1 has restarted, node 3 is cut off from it, and node 4 is down.
func TestTheLongestCurrentMemoryCounts(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s := clusterapi.Status{From: 1, Nodes: []clusterapi.Node{{ID: 1, State: clusterapi.Up}, {ID: 2, State: clusterapi.Up},
		{ID: 3, State: clusterapi.CutOff}, {ID: 4, State: clusterapi.Down}}}
	away := func(age time.Duration) Ages { return Ages{Away: map[int32]time.Duration{2: age, 4: age}} }
	addTimes(&s, map[int32]*Report{
		1: {Ages: away(time.Second), Silent: []Silence{{Node: 3, Via: 2, For: time.Second}, {Node: 4, For: time.Second}}},
		2: {Ages: away(time.Minute)},
		3: {Ages: away(time.Hour), CutOff: true},
	}, now)
	if !s.Node(4).Since.Equal(now.Add(-time.Minute)) || !s.Node(2).Since.IsZero() {
		t.Errorf("nodes %+v", s.Nodes)
	}
	if want := []clusterapi.Cut{{From: 1, To: 3, Via: 2, Since: now.Add(-time.Second)}}; !slices.Equal(s.Cuts, want) {
		t.Errorf("cuts %+v", s.Cuts)
	}
	if got := s.Problems()[0]; got != "node 1 cannot reach node 3 except through node 2" {
		t.Errorf("the first problem is %q", got)
	}
}
