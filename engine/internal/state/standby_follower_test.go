package state

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/statestore"
)

func TestFollowerYieldsWhatItHasRead(t *testing.T) {
	r := newRig(t)
	active, w := r.worker(nil).shard().load().run(3), r.worker(nil)
	f := w.follow(0, 1, 2).awaitWarm(0, 1, 2)
	ends := r.ends()
	active.write(rand.New(rand.NewPCG(1, 1)))
	active.abort()
	if at := w.shard(1, 3).load().loadedAt(); at[1] < ends[1] || at[3] != -1 {
		t.Errorf("it replays from %v, and the follower had reached %v", at, ends)
	}
	f.setWant(0, 1)
	f.awaitWarm(0, 1) // what runs here is warm too
	r.must(f.stop())
}

func TestFollowWithoutCheckpoints(t *testing.T) {
	r := newRig(t)
	r.plan.Graph.Options.Checkpoint = 0
	r.worker(nil).shard().load().run(1)
	w := r.worker(nil)
	r.must(w.follow(1).awaitWarm(1).stop())
	if w.disk.Used() > 0 {
		t.Error("it has written to the directory")
	}
}

// The follower's checkpoint would otherwise seem to hold the records that it has skipped.
func TestFollowerDoesNotReadPastALoss(t *testing.T) {
	r := newRig(t)
	r.worker(nil).shard().load().run(2)
	r.must(r.client.DeleteRecords(t.Context(), client.TopicPartition{Topic: r.plan.ChangelogTopic()}, 5))
	f := &follower{FollowOptions: FollowOptions{Log: r.log}, stores: r.worker(nil).Stores}
	if err := f.newStandby(all).run(t.Context()); err == nil || !strings.Contains(err.Error(), "lost its records before offset 5") {
		t.Errorf("the standby ends with %v", err)
	}
}

func TestStandbyNoticesThatItsStateIsOutdated(t *testing.T) {
	for name, change := range map[string]func(*rig, *standby){
		"renewed":                func(r *rig, _ *standby) { r.record.Changelog.Renewed = r.record.Epoch + 1 },
		"dropped":                func(r *rig, _ *standby) { r.record.Dropped = []string{"op"} },
		"restored from a backup": func(r *rig, _ *standby) { r.record.Epoch = 0 },
		"frozen for longer than tombstones last": func(_ *rig, s *standby) {
			for at := range s.restore.positions {
				at.Time = at.Time.Add(-s.Tombstones)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			active := r.worker(nil).shard().load().run(3)
			s := (&follower{FollowOptions: FollowOptions{Log: r.log}, stores: r.worker(nil).Stores}).newStandby(all)
			defer s.Release()
			r.must(s.open(t.Context()))
			r.must(errors.Join(s.round(t.Context()), s.revalidate(t.Context())))
			change(r, s)
			active.run(1)
			err := s.round(t.Context())
			if err == nil {
				err = s.revalidate(t.Context())
			}
			if !errors.Is(err, errOutdated) {
				t.Errorf("the review ends with %v", err)
			}
		})
	}
}

func TestRenewalDiscardsTheFollowersCheckpoint(t *testing.T) {
	r := newRig(t)
	active, w := r.worker(nil).shard().load().run(1), r.worker(nil)
	r.must(w.follow(0).awaitWarm(0).stop())
	r.record.Changelog.Renewed = r.record.Epoch + 1
	active.run(1)
	s := w.shard(0)
	if at := s.load().loadedAt(); at[0] != -1 {
		t.Errorf("it replays from %v", at)
	}
	r.must(errors.Join(s.Close(), w.follow(0).awaitWarm(0).stop()))
	if at := s.load().loadedAt(); at[0] != r.ends()[0] {
		t.Errorf("after following the renewed changelog, it replays from %v", at)
	}
}

func TestFollowerOutlastsAFailingLog(t *testing.T) {
	r := newRig(t)
	r.worker(nil).shard().load().run(1)
	f := r.worker(nil).follow(0).awaitWarm(0)
	var mended atomic.Bool
	r.broker.ControlKey(kmsg.ListOffsets.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		for _, topic := range req.(*kmsg.ListOffsetsRequest).Topics {
			answer := kmsg.ListOffsetsResponseTopic{Topic: topic.Topic}
			for _, p := range topic.Partitions {
				answer.Partitions = append(answer.Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: kerr.TopicAuthorizationFailed.Code})
			}
			resp.Topics = append(resp.Topics, answer)
		}
		return resp, nil, !mended.Load()
	})
	f.awaitWarm()
	mended.Store(true)
	r.must(f.awaitWarm(0).stop())
}

func TestFollowerRefusesAFullDisk(t *testing.T) {
	r := newRig(t)
	r.plan.Graph.Options.Checkpoint = time.Millisecond
	r.worker(nil).shard().load().run(1)
	w := r.worker(nil)
	f := w.follow(0).awaitWarm(0)
	w.disk.Limit(w.disk.Used())
	<-f.done
	if err := f.stop(); !errors.Is(err, statestore.ErrDisk) || !strings.Contains(err.Error(), "free some space") || strings.Contains(err.Error(), "\n") {
		t.Errorf("it ends with %v", err)
	}
	w.disk.Limit(0)
}

// Partitions move among workers that follow at random, lose power, and swap their directories.
func TestRandomMoves(t *testing.T) {
	for seed := range testseed.Explore(testseed.Size(1, 25)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			r, rng := newRig(t), rand.New(rand.NewPCG(seed, 0))
			r.plan.Graph.Options.StateMemory = []int64{0, 64 << 10, 64 << 20}[rng.IntN(3)]
			r.plan.Graph.Options.Checkpoint = []time.Duration{time.Nanosecond, time.Hour}[rng.IntN(2)]
			r.plan.Graph.Options.CheckpointStateBytes = []int64{0, 256}[seed%2]
			workers := []*testWorker{r.worker(nil), r.worker(nil)}
			followers := []*testFollower{workers[0].follow(), workers[1].follow()}
			shards := map[[2]int]*testShard{} // by worker and number
			for range 8 {
				for _, f := range followers {
					f.setWant(slices.DeleteFunc(slices.Clone(all), func(int32) bool { return rng.IntN(3) == 0 })...)
				}
				var running []*testShard
				count := 1 + rng.IntN(3)
				for k := range count {
					holder := [2]int{rng.IntN(2), k}
					if shards[holder] == nil {
						shards[holder] = workers[holder[0]].shard()
					}
					shards[holder].Partitions = layout.Partitions(layout.Place(len(all), count), k)
					running = append(running, shards[holder].load())
				}
				for range 1 + rng.IntN(6) {
					s := running[rng.IntN(count)]
					if s.write(rng); rng.IntN(5) == 0 {
						s.abort()
					} else {
						s.commit()
					}
				}
				if rng.IntN(4) == 0 {
					workers[0], workers[1] = r.worker(workers[1].disk.CrashClone(rng)), r.worker(workers[0].disk.CrashClone(rng))
					r.must(errors.Join(followers[0].stop(), followers[1].stop()))
					followers, shards = []*testFollower{workers[0].follow(), workers[1].follow()}, map[[2]int]*testShard{}
				}
				for _, s := range running {
					s.check()
					r.must(s.Park())
				}
			}
			r.must(errors.Join(followers[0].stop(), followers[1].stop()))
		})
	}
}
