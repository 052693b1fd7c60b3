package group

import (
	"encoding/hex"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/coord/coordtest"
	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/share"
)

// The name g passes between a share group and others. Whatever compaction leaves of the log
// replays to the state in memory.
func TestRandomShareGroupsReplay(t *testing.T) {
	for seed := range testseed.Range(testseed.Size(5, 30)) {
		rng := rand.New(rand.NewPCG(seed, 0))
		live := newCore()
		bench := &coordtest.Bench{New: func() coord.Replayable { return live }}
		bench.Start()
		for step := range int32(150) {
			topics := testTopics{map[string]testTopic{"t": {topicID("t"), 1 + step/40}}, uint64(step + 1)}
			request := func(req kmsg.Request) core.Input { return coord.Request{Body: req, Topics: topics} }
			member := fmt.Sprint(rng.IntN(2))
			inputs := []core.Input{
				request(&kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: member, SubscribedTopicNames: []string{"t"}}),
				request(&kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: member, MemberEpoch: -1}),
				request(&kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: member, SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}),
				request(&kmsg.DeleteGroupsRequest{Groups: []string{"g"}}),
				request(resetRequest("g", "t", rng.Int32N(3), 5)),
				topicsDeleted{deleted: func(topicRef) bool { return true }},
				updateShare{key: share.Key{Group: "g", Topic: topicID("t")}, rule: func(s share.State) (share.State, error) { return s.Claim(step) }},
			}
			bench.Input(inputs[rng.IntN(len(inputs))])
			bench.Advance(time.Duration(rng.IntN(40)) * time.Second)

			replayed := newCore()
			for _, r := range compact(rng, bench.Records()) {
				if err := replayed.Replay(r); err != nil {
					t.Fatal(err)
				}
			}
			replayed.begin(0)
			if got, want := dumpShare(replayed.groups["g"].share()), dumpShare(live.groups["g"].share()); got != want {
				t.Fatalf("step %d replays to %s, want %s; again with -seed %d", step, got, want, seed)
			}
		}
	}
}

func dumpShare(g *shareGroup) string {
	if g == nil {
		return "none"
	}
	members := map[string]shareMember{}
	for id, m := range g.members {
		members[id] = *m
	}
	return fmt.Sprint(g.shareEpoch, members, g.states)
}

func TestSharesCoverAllPartitionsEvenly(t *testing.T) {
	for size := 1; size <= 7; size++ {
		for count := int32(1); count <= 9; count++ {
			members := strings.Split("abcdefg"[:size], "")
			topics := testTopics{topics: map[string]testTopic{"t": {topicID("t"), count}, "u": {topicID("u"), count}}}
			assigned := assignShares(map[string][]string{"t": members, "u": members, "missing": members}, topics)
			covered, loads := partitions{}, []int{}
			for _, m := range members {
				maps.Copy(covered, assigned[m])
				loads = append(loads, len(assigned[m]))
			}
			if len(covered) != 2*int(count) || slices.Min(loads) < 2 || slices.Max(loads) > slices.Min(loads)+1 {
				t.Errorf("%d members, twice %d partitions: %d are covered, with loads %v", size, count, len(covered), loads)
			}
		}
	}
}

// The seeds also fix the layouts.
func FuzzShareRecords(f *testing.F) {
	state := shareState{"t", share.State{ID: 1, LeaderEpoch: 2, Sequence: 3, Next: 9, NextEpoch: 4,
		Runs: []share.Run{{First: 1, Last: 3, Deliveries: 1}, {First: 8, Last: 8}}}}
	if got, err := decodeValue(state.encode(), readShareState); err != nil || fmt.Sprint(got) != fmt.Sprint(state) {
		f.Errorf("%v was read as %v, %v", state, got, err)
	}
	for _, r := range []struct {
		kind  int16
		value []byte
		want  string
	}{
		{shareEpochKey, shareEpoch{1, 2, 3}.encode(), "2710 000167  0000 00000001 0000000000000002 0000000000000003 00"},
		{shareMemberKey, (&shareMember{2, 1, nil, "c", "h", []string{"t"}}).encode(), "2711 000167 00016d  0000 00000002 00000001 00 0263 0268 020274 00"},
		{shareStateKey, state.encode(), "2712 000167 74000000000000000000000000000000 00000005" +
			"0000 0274 0000000000000001 00000002 0000000000000003 0000000000000009 00000004 03 020402 0a0000 00"},
	} {
		key := shareKey{r.kind, "g", "m", topicPartition{topicID("t"), 5}}.encode()
		if got := hex.EncodeToString(slices.Concat(key, r.value)); got != strings.ReplaceAll(r.want, " ", "") {
			f.Errorf("got %s, want %s", got, r.want)
		}
		for n := range len(r.value) + 1 {
			f.Add(key, r.value[:n])
		}
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		if c := newCore(); c.Replay(coord.Record{Key: key, Value: value}) == nil {
			c.begin(0)
		}
	})
}
