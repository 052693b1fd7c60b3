package statestore

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

func TestFileFilterAgreesWithPebble(t *testing.T) {
	rng := newRand(t)
	keys := make([][]byte, 5000)
	for i := range keys {
		for range rng.IntN(50) {
			keys[i] = append(keys[i], byte(rng.Int()))
		}
	}
	for _, n := range []int{1, 60, 2500} {
		w := filterPolicy.NewWriter(pebble.TableFilter)
		for _, key := range keys[:n] {
			w.AddKey(key)
		}
		block := w.Finish(nil)
		filter := parseFileFilter(block)
		for _, key := range keys {
			if want := !filterPolicy.MayContain(pebble.TableFilter, block, key); filter.excludes(filterHash(key)) != want {
				t.Fatalf("a filter of %d keys excludes %x: want %v", n, key, want)
			}
		}
		if cut := parseFileFilter(block[1:]); cut.lines != 0 {
			t.Errorf("a block of another form has %d lines", cut.lines)
		}
	}
}
