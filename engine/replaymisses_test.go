package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

var rebuildSum = Options{State: &StatePolicy{Rebuild: []string{"sum"}}}

const halfFixedNumber = `int(replace(v, "y", ""))`

func TestRebuildByHalfAFixLeavesTheRestToAReplay(t *testing.T) {
	inLetterSite(t, plainSource, summed, func(t *testing.T, s *letterSite) {
		s.fail(2, `{"v":"1"}`, `{"v":"10x"}`, `{"v":"100y"}`)
		s.deploy(halfFixedNumber, rebuildSum)
		s.deploy(`int(replace(replace(v, "x", ""), "y", ""))`, Options{})
		s.wantText(s.replay(ErrorFilter{}, 1, 0, 0, 0).Unreplayable, "sum was rebuilt since")
		s.write("in", `{"v":"1000"}`)
		s.wantTotal(1111)
	})
}

// The record is before the time, so only the state reads it again. The command reported it as replayed, and the total lacked it.
func TestRewindByNoFixLeavesEarlierRecordsToAReplay(t *testing.T) {
	inLetterSite(t, plainSource, `operators:
  n: {from: s, map: {n: BROKEN}}
  sum: {from: n, aggregate: {compute: {total: sum(n)}}}
  audit: {from: sum, changes: {}}
sinks: {o: {from: sum, topic: out}, all: {from: n, topic: wide}, log: {from: audit, topic: wide}, dead: {from: errors, topic: dead}}`, func(t *testing.T, s *letterSite) {
		s.fail(1, `{"v":"1"}`, `{"v":"10x"}`)
		s.deploy(halfFixedNumber, Options{})
		s.must(Rewind(s.t.Context(), s.options(s.file, Options{}), time.Unix(1_700_000_001, 0), PauseInfo{}))
		s.deploy(fixedNumber, Options{})
		s.replay(ErrorFilter{}, 1, 0, 0, 0)
		s.write("in", `{"v":"100"}`)
		s.wantTotal(111)
	})
}

// The second aggregate is rebuilt from the state of the first, which lacks the record.
func TestRebuildFromATableLeavesRecordsToAReplay(t *testing.T) {
	inLetterSite(t, plainSource, `operators:
  n: {from: s, map: {n: BROKEN}}
  each: {from: n, aggregate: {by: [n], compute: {part: sum(n)}}}
  sum: {from: each, aggregate: {compute: {total: sum(part)}}}
sinks: {o: {from: sum, topic: out}, dead: {from: errors, topic: dead}}`, func(t *testing.T, s *letterSite) {
		s.fail(1, `{"v":"1"}`, `{"v":"10x"}`)
		s.nodes = strings.Replace(s.nodes, "sum(part)", "sum(part * 1)", 1)
		s.deploy(fixedNumber, rebuildSum)
		s.replay(ErrorFilter{}, 1, 0, 0, 0)
		s.write("in", `{"v":"100"}`)
		s.wantTotal(111)
	})
}

func TestFailureOnAnotherBranchLetsNoRecordCountTwice(t *testing.T) {
	const branches = `operators:
  n: {from: s, map: {n: BROKEN}}
  other: {from: s, map: {n: '%s'}}
  sum: {from: [n, other], aggregate: {compute: {total: sum(n)}}}
sinks: {o: {from: sum, topic: out}, dead: {from: errors, topic: dead}}`
	inLetterSite(t, plainSource, fmt.Sprintf(branches, "0"), func(t *testing.T, s *letterSite) {
		s.fail(1, `{"v":"1"}`, `{"v":"10x"}`)
		s.nodes = fmt.Sprintf(branches, "0 * int(v)")
		s.deploy(fixedNumber, rebuildSum)
		s.wantText(s.replay(ErrorFilter{}, 0, 0, 0, 0).Unreplayable, "sum was rebuilt since")
	})
}
