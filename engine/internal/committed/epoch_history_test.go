package committed

import "testing"

func TestHistoryOfARestoredLog(t *testing.T) {
	backup := History{"": 7}.with(commitOf(1, 8), 0)
	lost := backup.with(commitOf(1, 9), 0).with(commitOf(2, 10), 0)
	restored := backup.with(commitOf(3, 50), 0)
	for c, want := range map[Commit]bool{{"", 7}: true, {"", 8}: false, backup.last(): true, commitOf(1, 9): false, lost.last(): false, restored.last(): true} {
		if stored, ok := ParseCommit(c.Bytes()); !ok || restored.Has(stored) != want {
			t.Errorf("%v has %v: %v", restored, stored, !want)
		}
	}
}

func TestHistoryForgetsItsOldestTerms(t *testing.T) {
	var h History
	for n := range uint64(100) {
		h = h.with(commitOf(n, n+1), 2)
	}
	if len(h) != keptTerms+4 || h.last() != commitOf(99, 100) || !h.Has(commitOf(80, 81)) || h.Has(commitOf(79, 80)) {
		t.Error(h)
	}
}

func TestShardsJoinTheirHistories(t *testing.T) {
	layout := Record{Epoch: 5, Terms: History{"a": 5}}
	layout.overlay(&Record{Epoch: 9, Terms: History{"a": 7, "b": 9}}, true)
	layout.overlay(&Record{Epoch: 8, Terms: History{"c": 8}}, false)
	if h := layout.Terms; len(h) != 3 || h["a"] != 7 || h["b"] != 9 || h["c"] != 8 {
		t.Error(h)
	}
}
