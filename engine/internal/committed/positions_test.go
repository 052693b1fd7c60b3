package committed

import (
	"cmp"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/plan"
)

// readFile returns the progress of an epoch that reads a split of the source "files".
func (e *epochs) readFile(split, position string, watermark int64, marks Marks) func(*Outcome) error {
	return func(o *Outcome) error {
		at := SplitState{Known: true, Position: []byte(position), Watermark: watermark}
		return cmp.Or(o.AddSplit(e.node("files"), split, at), o.AddMarks(e.node("files"), split, marks))
	}
}

func TestPositionsMoveOnlyWithACommit(t *testing.T) {
	e := newEpochs(t, partsFile)
	ps, files := &e.last.Positions, e.node("files")
	e.abortWith(e.readFile("a", "1", 10, nil))
	e.equal("unread", ps.IsUnread(files), true)
	e.commitWith(e.readFile("a", "1", 10, Marks{"x": {1}, "y": {2}}))
	next := e.readFile("a", "2", 20, Marks{"x": nil, "z": {3}})
	e.abortWith(next)
	e.equal("the positions after an abort", ps.Of("files"), map[string][]byte{"a": []byte("1")})
	e.equal("the marks after an abort", ps.MarksOf(files, "a"), Marks{"x": {1}, "y": {2}})
	e.commitWith(next)
	e.equal("the positions", ps.Of("files"), map[string][]byte{"a": []byte("2")})
	e.equal("the marks", ps.MarksOf(files, "a"), Marks{"y": {2}, "z": {3}})
	e.equal("the records that the topic must hold", e.recorded().Epoch.Records, 3)
}

func TestOnlyASplitThatMovesIsWritten(t *testing.T) {
	e := newEpochs(t, partsFile)
	for i, step := range []struct {
		position  string
		watermark int64
		written   bool
	}{{"1", 10, true}, {"1", 10, false}, {"1", 20, true}, {"2", 20, true}} {
		_, written := e.commitWith(e.readFile("a", step.position, step.watermark, nil))[splitRecordKey(SplitKey{"files", "a"})]
		if written != step.written {
			t.Errorf("epoch %d has written the split: %t", i+1, written)
		}
	}
}

func TestPositionsFollowTheStableName(t *testing.T) {
	e := newEpochs(t, partsFile)
	e.commitWith(e.readFile("a", "1", 10, Marks{"x": {1}}))
	e.start(edited("files: {", "logs: {was: files, ", "from: files", "from: logs"))
	e.equal("the position after a rename", e.last.Positions.At(e.node("logs"), "a").Position, []byte("1"))
	e.equal("the marks after a rename", e.last.Positions.MarksOf(e.node("logs"), "a"), Marks{"x": {1}})
	e.start(edited("files", "logs"))
	e.equal("the splits without `was`", len(e.last.Positions.splits)+len(e.last.Positions.marks), 0)
}

func TestAllSplitsRaisesOnlyEarlierWatermarks(t *testing.T) {
	e := newEpochs(t, partsFile)
	e.commitWith(e.readFile("earlier", "1", 10, nil))
	e.commitWith(e.readFile(plan.AllSplits, "", 50, nil))
	e.commitWith(e.readFile("later", "1", 20, nil))
	for range 2 {
		ps, files := &e.last.Positions, e.node("files")
		e.equal("the earlier split", ps.At(files, "earlier").Watermark, int64(50))
		e.equal("the later split", ps.At(files, "later").Watermark, int64(20))
		e.equal("the source", ps.SourceWatermark(files, []connectors.Split{{ID: "earlier"}, {ID: "later"}, {ID: "new"}}), int64(20))
		e.equal("the number of splits", len(ps.Of("files")), 2)
		e.start(partsFile)
	}
}

func TestForgottenSplitsLeaveTheirWatermark(t *testing.T) {
	e := newEpochs(t, partsFile)
	e.commitWith(e.readFile("a", "1", 30, nil))
	e.commitWith(e.readFile("b", "1", 10, nil))
	e.last.Positions.ForgetSplits([]Forgotten{{e.node("files"), []string{"a", "b"}, []byte("two")}})
	e.equal("needs a commit", e.last.NeedsCommit(), true)
	e.write(1)
	e.equal("the splits after an abort", len(e.last.Positions.Of("files")), 2)
	e.commit(1)
	e.equal("needs another commit", e.last.NeedsCommit(), false)
	for range 2 {
		e.equal("the splits", e.last.Positions.Of("files"), map[string][]byte{plan.ForgottenSplits: []byte("two")})
		e.equal("the watermark", e.last.Positions.SourceWatermark(e.node("files"), nil), int64(30))
		e.start(partsFile)
	}
}
