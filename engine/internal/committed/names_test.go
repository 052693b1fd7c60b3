package committed

import (
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

func TestNamesReportAMovedOperator(t *testing.T) {
	e := newEpochs(t, partsFile)
	e.commit()
	e.start(edited("windows: {", "counts: {was: windows, ", "from: windows", "from: counts"))
	e.commit()
	e.start(edited("windows: {", "counts: {", "from: windows", "from: counts"))

	names, last := Names{plan: plan.New(e.last.plan.Graph)}, e.recorded().Epoch
	e.equal("the name before a load", names.Of(e.node("counts")), "counts")
	for _, want := range []bool{true, false} {
		moved, err := names.load(&last)
		e.must(err)
		e.equal("moved", moved, want)
		e.equal("the name", names.Of(e.node("counts")), "windows")
	}
}

func TestNoOperatorKeepsADroppedName(t *testing.T) {
	e := newEpochs(t, partsFile)
	e.commit()
	last := e.recorded().Epoch
	last.Dropped = []string{"old", "sums~2"}
	names := Names{plan: e.last.plan, Dropped: []string{"sums", "old"}}
	_, err := names.load(&last)
	e.must(err)
	e.equal("the name", names.Of(e.node("sums")), "sums~3")
	e.equal("dropped", names.Dropped, []string{"sums", "old", "sums~2"})
	e.equal("differ", names.differFrom(&last), true)
}

func TestRenamingLeavesTheNamesOfABackfill(t *testing.T) {
	e := newEpochs(t, partsFile)
	names := &e.last.Names
	shared := names.StableNames
	names.rename(renames{"sums": "sums@2"})
	e.equal("the new name", names.Of(e.node("sums")), "sums@2")
	e.equal("another operator", names.Of(e.node("grand")), "grand")
	e.equal("dropped", names.Dropped, []string{"sums"})
	e.equal("the owner in the backfill", shared.Owners(dsl.Operator)["sums"], "sums")
}

func TestATargetIsKnownByWhatTheSinkWrites(t *testing.T) {
	e := newEpochs(t, partsFile)
	was := e.last.Names.TargetID(e.node("table"))
	e.start(edited("table: {", "other: {"))
	e.equal("under another sink", e.last.Names.TargetID(e.node("other")), was)
	e.start(edited("topic: sums", "topic: other"))
	e.equal("another topic is the same target", e.last.Names.TargetID(e.node("table")) == was, false)
}
