package committed

import (
	"testing"

	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/query/outputs"
)

// deliver returns the progress of an epoch in which the sink "copy" reaches a number in each of its records.
func (e *epochs) deliver(n byte) func(*Outcome) error {
	return func(o *Outcome) error {
		o.SetOutboxes(map[string]Outbox{"copy": {Partitions: []OutboxProgress{{End: int64(n)}}}})
		o.Sinks.Watermarks = map[sinkwatermark.Target]int64{7: int64(n)}
		return o.AddSink(e.node("copy"), []byte{n})
	}
}

func TestSinksAdvanceOnlyWithACommit(t *testing.T) {
	e := newEpochs(t, partsFile)
	expectAt := func(when string, n byte) {
		sr := &e.last.Sinks
		e.equal(when, []int64{int64(sr.Handles["copy"][0]), sr.Outboxes["copy"].Partitions[0].End, sr.Watermarks[7]}, []int64{int64(n), int64(n), int64(n)})
	}
	e.commitWith(e.deliver(1))
	e.abortWith(e.deliver(2))
	expectAt("after an abort", 1)
	e.commit()
	expectAt("after an epoch without rows", 1)
	e.commitWith(e.deliver(2))
	expectAt("after a commit", 2)
}

func TestARemovedSinkLeavesItsOutboxButNoHandle(t *testing.T) {
	e := newEpochs(t, partsFile)
	e.commitWith(e.deliver(1))
	e.start(edited("copy: {", "backup: {was: copy, "))
	e.equal("the handles after a rename", e.last.Sinks.Handles, map[string][]byte{"backup": {1}})
	e.start(edited("copy: {", "backup: {"))
	e.equal("the handles after a removal", e.last.Sinks.Handles, map[string][]byte{})
	e.equal("the outbox", e.last.Sinks.Outboxes["copy"].Partitions, []OutboxProgress{{End: 1}})
}

func TestRefreshesAndReopenedTargetsAreReplaced(t *testing.T) {
	e := newEpochs(t, partsFile)
	sr, first, later := &e.last.Sinks, outputs.Mark{Offsets: []int64{1}}, outputs.Mark{Offsets: []int64{2}}
	sr.Refreshed(e.node("table"), first)
	refreshes, reopened := sr.Refreshes, []string{"sums", "kept"}
	sr.Reopened = reopened[:1]
	sr.Refreshed(e.node("table"), later)
	sr.Reopen("grand")
	e.equal("the caller's refreshes", refreshes, outputs.Refreshes{"sums": first})
	e.equal("the caller's targets", reopened, []string{"sums", "kept"})
	e.commit()
	e.start(partsFile)
	e.equal("the refreshes", e.last.Sinks.Refreshes, outputs.Refreshes{"sums": later})
	e.equal("the targets", e.last.Sinks.Reopened, []string{"sums", "grand"})
}

func TestALedgerKeepsItsFirstShape(t *testing.T) {
	e := newEpochs(t, partsFile)
	isSalted := func(file string) bool {
		e.commit()
		e.start(file)
		return e.last.Sinks.LedgerSalt(e.node("stream")) != 0
	}
	e.last.Sinks.HasLedgers = true
	e.equal("the first shape", isSalted(partsFile), false)
	e.equal("another column", isSalted(edited("n: count()", "rows: count()")), true)
	e.equal("another grid", isSalted(edited("tumbling: 10s", "tumbling: 20s")), true)
	e.equal("the first shape again", isSalted(partsFile), false)
}

func TestEarlierOutputsAreTheTopicsWithRecords(t *testing.T) {
	e := newEpochs(t, partsFile)
	e.last.Sinks.RecordEarlierOutputs(map[string][]int64{"sums": {0, 3}, "grand": {0, 0}, "copy": {1}})
	e.commit()
	e.start(partsFile)
	e.equal("the topics", e.last.Sinks.EarlierOutputs(), []string{"copy", "sums"})
}
