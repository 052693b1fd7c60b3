package statestore

import "testing"

func TestReadPace(t *testing.T) {
	var p readPace
	for i := range 10 * paceSample {
		if i%paceSample < paceSlow-1 {
			p.note(1000 * slowRead)
		} else {
			p.note(slowRead - 1)
		}
		if p.isSlow() {
			t.Fatalf("a few slow reads among %d count", i)
		}
	}
	for range paceSlow {
		p.note(slowRead)
	}
	reads := 0
	for ; p.isSlow(); reads++ {
		p.note(0)
	}
	if reads != paceMemory {
		t.Errorf("the verdict lasts for %d fast reads, want %d", reads, paceMemory)
	}
}

func TestReadingAheadGivesTheSameAnswers(t *testing.T) {
	const stored = 3000
	s, err := Open(Options{Dir: t.TempDir(), Identity: testIdentity})
	must(t, err)
	defer s.Close()
	e := &eventIDs{t: t, task: restoreTask(t, s, []int32{0, 1}, &changelog{})}
	for from := 0; from < stored; from += stored / 3 {
		e.add(0, from, stored/3)
		e.moveToDisk(0)
	}
	for _, left := range []int{0, 100 * stored} {
		e.task.disk.direct.pace.left = left
		e.task.disk.ahead = nil
		e.check(0, 0, 2*stored, stored)
		if left > 0 && e.task.disk.ahead == nil {
			t.Error("slow reads were not requested ahead")
		}
		e.moveToDisk(0)
	}
}
