package main

import (
	"crypto/rand"
	"fmt"
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

func TestBaseCompactionsCountByShare(t *testing.T) {
	w := worker{dir: t.TempDir(), compactions: map[string]float64{}}
	db, err := pebble.Open(w.dir, &pebble.Options{DisableAutomaticCompactions: true, DisableWAL: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	// Two ranges of keys get two overlapping files each. Random values keep their size in a compaction.
	files := 0
	write := func() {
		for _, prefix := range "aabb" {
			files++
			for i := range 1000 {
				if err := db.Set(fmt.Appendf(nil, "%c%04d-%d", prefix, i, files), []byte(rand.Text()+rand.Text()+rand.Text()+rand.Text()), pebble.NoSync); err != nil {
					t.Fatal(err)
				}
			}
			if err := db.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
	compact := func(from, to string) {
		if err := db.Compact(t.Context(), []byte(from), []byte(to), false); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(after string, want float64) {
		if got, err := w.baseCompactions(); err != nil || math.Abs(got-want) > 0.05 {
			t.Errorf("%.2f compactions after %s, want %.1f (error: %v)", got, after, want, err)
		}
	}
	write()
	expect("flushes", 0)
	compact("a", "az")
	expect("a compaction of half the keys", 0.5)
	compact("b", "bz")
	expect("one of the other half", 1)
	write()
	compact("a", "az")
	expect("a second of the first half", 1.5)
}
