package committed

import "testing"

func TestFingerprintsFindTheReadersThatAnEditAffects(t *testing.T) {
	for name, test := range map[string]struct {
		file             string
		operator, target bool // the reader grand, and the target of the sink table
	}{
		"nothing":                   {partsFile, false, false},
		"a renamed table":           {edited("sums: {", "totals: {was: sums, ", "from: sums", "from: totals"), false, false},
		"a renamed filter":          {edited("large", "big"), false, false},
		"the stream before a table": {edited("v > 0", "v > 1"), false, false},
		"the path to the operator":  {edited("total > 10", "total > 20"), true, false},
		"the path to the sink":      {edited("table: {from: sums", "table: {from: large"), false, true},
	} {
		e := newEpochs(t, partsFile)
		e.commit()
		e.start(test.file)
		last, sink := e.recorded().Epoch, e.node("table")
		e.equal(name+": operator", e.last.Fingerprints.retractsOtherRows(e.node("grand"), &last), test.operator)
		e.equal(name+": target", last.Fingerprints.Targets[e.last.Names.TargetID(sink)] != e.last.Fingerprints.TargetRecord(sink), test.target)
	}
}

func TestStateStaysMixedUntilItIsRebuilt(t *testing.T) {
	e := newEpochs(t, partsFile)
	isMixed := func() bool {
		e.commit()
		_, mixed := MadeWith(e.recorded().Epoch.UpstreamHashes["sums"])
		return mixed
	}
	e.equal("at first", isMixed(), false)
	e.start(edited("v > 0", "v > 1"))
	e.equal("after an edit", isMixed(), true)
	e.start(partsFile)
	e.equal("after the edit is undone", isMixed(), true)
	e.last.Fingerprints.rebuilt(e.node("sums"))
	e.equal("after a rebuild", isMixed(), false)
}

func TestATargetThroughARefreshAndTheRemovalOfItsSink(t *testing.T) {
	e := newEpochs(t, partsFile)
	fp, sink := &e.last.Fingerprints, e.node("table")
	id := e.last.Names.TargetID(sink)
	recorded := func() TargetRecord {
		e.commit()
		target, has := e.recorded().Epoch.Fingerprints.Targets[id]
		e.equal("the target is recorded", has, true)
		return target
	}
	fp.MarkStream(sink)
	fp.BeginRefresh(sink, true)
	want := fp.TargetRecord(sink)
	want.Rows, want.Sweep, want.Stream = Refreshing, true, true
	e.equal("during the refresh", recorded(), want)
	fp.EndRefresh(sink)
	e.equal("after the refresh", recorded(), fp.TargetRecord(sink))
	e.equal("holds a stream", fp.HoldsStream(sink), false)
	e.start(edited("  table: {from: sums, topic: sums}\n", ""))
	e.equal("without the sink", recorded(), TargetRecord{})
}
