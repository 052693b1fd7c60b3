package committed

import (
	"testing"

	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

func TestARewindMarksTopicsAndReopensTables(t *testing.T) {
	e := newEpochs(t, partsFile)
	rw, mark := &e.last.Rewinds, outputs.Mark{TopicID: "01", Offsets: []int64{5}}
	rw.Rewound(e.node("stream"), mark)
	kept := rw.Marks
	rw.Rewound(e.node("table"), mark)
	rw.Rewound(e.node("table"), mark)
	rw.ForgetMarks("windows")
	e.equal("the caller's marks", kept, outputs.Rewinds{"windows": {mark}})
	e.commit()
	e.start(partsFile)
	e.equal("the marks", e.last.Rewinds.Marks, outputs.Rewinds{"sums": {mark}})
	e.equal("the reopened topics", e.last.Sinks.Reopened, []string{"sums"})
}

func TestAPointCountsOnceAllShardsHaveIt(t *testing.T) {
	e := newEpochs(t, partsFile)
	add := func(epoch uint64, shard int) {
		e.last.shard = shard
		e.commitWith(func(o *Outcome) error {
			e.equal("added", o.AddRewindPoint(&RewindPoint{Epoch: epoch, Shard: shard, Shards: 2}), true)
			return nil
		})
	}
	points := func() (all []uint64) {
		e.start(partsFile)
		for _, parts := range e.last.Rewinds.Points() {
			all = append(all, parts[0].Epoch)
		}
		return all
	}
	add(1, 0)
	add(1, 1)
	add(2, 0)
	e.equal("with a missing part", points(), []uint64{1})
	add(2, 1)
	e.equal("with all parts", points(), []uint64{1, 2})
	e.last.Rewinds.ReturnTo(1)
	e.commit()
	e.equal("after a return", points(), []uint64{1})
}

func outdating(id, topic string, from, until int64) ChainRewind {
	return ChainRewind{ID: id, Topic: topic, Stamp: until, Records: []connector.Outdated{{From: []int64{from}, Until: []int64{until}}}}
}

func TestOnlyUnreadOutdatedRecordsAreSkipped(t *testing.T) {
	e := newEpochs(t, partsFile)
	scan := &RecoveryScan{offsets: map[client.TopicPartition]client.Committed{e.tp: {Offset: 10, Metadata: offsetmeta.Format(1, 0)}}}
	begun, ahead := outdating("begun", "in", 9, 15), outdating("ahead", "in", 10, 20)
	e.last.Rewinds.SkipOutdated(scan, []ChainRewind{begun, ahead, ahead})
	e.commit()
	e.start(partsFile)
	e.equal("the skipped records", e.last.Rewinds.Outdated(), map[string][]connector.Outdated{"in": ahead.Records})
	skips := e.last.Rewinds.Skips()
	e.equal("skips", []bool{skips("in", ahead.Stamp), skips("in", begun.Stamp), skips("other", ahead.Stamp)}, []bool{true, false, false})
}

func TestAChainRewindOutdatesTopicsAndResetsWatermarks(t *testing.T) {
	e := newEpochs(t, partsFile)
	e.commitWith(e.deliver(1))
	rw := &e.last.Rewinds
	e.equal("the topics before", rw.Outdates(), []string(nil))
	rw.EndChainRewind(nil, []ChainRewind{outdating("a", "windows", 0, 5), outdating("a", "sums", 0, 5), outdating("b", "windows", 5, 8)})
	e.equal("the watermarks", e.last.Sinks.Watermarks, map[sinkwatermark.Target]int64{7: columnar.MinTime})
	e.equal("the stamps", []int64{rw.Stamp(e.node("stream")), rw.Stamp(e.node("table")), rw.Stamp(e.node("copy"))}, []int64{8, 5, 0})
	e.commit()
	e.equal("the recorded topics", e.recorded().Epoch.Outdates, []string{"sums", "windows"})
}

func TestASecondRewindStillExpectsTheRangeOfTheFirst(t *testing.T) {
	e := newEpochs(t, partsFile)
	e.last.Rewinds.ExpectComplete(e.tp, Holes{End: 10, Possible: true}, 100)
	e.last.Rewinds.KeepCompactions(map[string]Compaction{e.tp.String(): {Until: 100, Highest: 7}})
	e.commit()
	e.start(partsFile)
	rw := &e.last.Rewinds
	e.equal("the gap ahead", rw.CompactionAhead(e.tp, 99), &Compaction{100, 7})
	e.equal("a gap behind", rw.CompactionAhead(e.tp, 100) != nil, false)
	rw.ExpectComplete(e.tp, Holes{}, 40)
	var expected rewoundRange
	rw.side.read(rewoundKey(e.tp), &expected)
	e.equal("the range", expected, rewoundRange{From: 10, Until: 100})
}

func TestRereadsFollowTheirOperator(t *testing.T) {
	e := newEpochs(t, partsFile)
	rw, misses := &e.last.Rewinds, redrive.Misses{All: true}
	recorded := func() (rebuilt int, missed map[string]redrive.Misses) {
		e.commit()
		log := e.recorded()
		return len(log.Epoch.Rereads.Rebuilt), log.misses
	}
	rw.recordRebuild(e.node("sums"))
	e.must(rw.WriteMisses(e.topic, e.node("sums"), misses))
	e.must(rw.rename(e.topic, renames{"sums": "sums@2"}))
	e.must(rw.forget(e.topic, []string{"sums"}))
	rebuilt, missed := recorded()
	e.equal("the rebuilds", rebuilt, 1)
	e.equal("the misses", missed, map[string]redrive.Misses{"sums@2": misses})

	router := rw.Router()
	e.must(rw.forget(e.topic, []string{"sums@2"}))
	rebuilt, missed = recorded()
	e.equal("what is left", rebuilt+len(missed), 0)
	e.equal("the rebuild that a router has", router.Rereads.Rebuilt["sums@2"].Epoch, uint64(1))
}
