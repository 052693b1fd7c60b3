package committed

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
)

const switchedFile = `pipeline: p
sources:
  s: {topic: in, schema: {k: string, v: int64}}
operators:
  t: {from: s, aggregate: {by: k, compute: {total: sum(v)}}}
  u: {from: t, aggregate: {compute: {all: sum(total)}}}
sinks:
  o: {from: t, topic: out}
  q: {from: t, topic: other}
`

func TestSwitchIsNoEdit(t *testing.T) {
	e := newEpochs(t, switchedFile)
	e.last.side.set("inputs/t/s", 1)
	e.last.MarkStale(e.node("t"), Verdict{Reason: "late"})
	e.last.Verdicts.SetOutside(e.node("t"), connectors.Verdict{Reason: "broken"})
	e.commit()
	e.start(switchedFile)
	e.last.Fingerprints.BeginRefresh(e.node("q"), true)
	s, err := e.last.BeginSwitch([]*dsl.Node{e.node("t")})
	e.must(err)
	e.commit()
	if r := e.recorded().Epoch; r.Names.Owners(dsl.Operator)["t"] != "t" || !slices.Equal(r.Dropped, []string{"t@2"}) {
		t.Errorf("before the switch the names are %v, and %q are dropped", r.Names, r.Dropped)
	}
	e.must(s.Finish(e.topic))
	e.commit()
	e.start(switchedFile)
	if got := e.last.Names.Of(e.node("t")); got != "t@2" || !slices.Equal(e.last.Names.Dropped, []string{"t"}) {
		t.Errorf("after the switch the name is %s, and %q are dropped", got, e.last.Names.Dropped)
	}
	e.last.Fingerprints.BeginRefresh(e.node("q"), true)
	if recorded := e.recorded().Epoch.Fingerprints; !e.last.Fingerprints.Next.Equal(recorded) {
		t.Errorf("the fingerprints are\n%+v, want\n%+v", recorded, e.last.Fingerprints.Next)
	}
	if v, _ := e.last.Verdicts.Of(e.node("t")); v.Reason != "late" || !slices.Equal(e.last.side.keys("inputs/"), []string{"inputs/t@2/s"}) {
		t.Errorf("the verdict is %q, and the side records are %q", v.Reason, e.last.side.keys(""))
	}
	if v := e.last.Verdicts.Outside(e.node("t")); v.Reason != "broken" {
		t.Errorf("the separate verdict is %q", v.Reason)
	}
	e.last.Names.Dropped = append(e.last.Names.Dropped, "t@2")
	_, err = e.last.Load(e.recorded())
	e.must(err)
	e.must(e.last.Forget(e.topic))
	e.commit()
	e.start(switchedFile)
	if left := e.last.side.keys("inputs/"); len(left)+len(e.last.Names.Dropped) > 0 || strings.Contains(string(e.topic[EpochKey]), "@") {
		t.Errorf("dropped state has left %q and %s", left, e.topic[EpochKey])
	}
	if v := e.last.Verdicts.at(operatorVerdictKey("t")); v != (Verdict{}) {
		t.Errorf("a name that is free again has the verdict %q", v.Reason)
	}
}
