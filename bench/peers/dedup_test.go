package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestKeyMarks(t *testing.T) {
	for keys, want := range map[int][]int{20_000: {20_000}, 2e6: {1e6, 2e6}, 30e6: {1e6, 2e6, 5e6, 10e6, 20e6, 30e6}} {
		if got := keyMarks(keys); !slices.Equal(got, want) {
			t.Errorf("%d keys have the marks %v, want %v", keys, got, want)
		}
	}
}

func TestChecksumAcceptsOnlyTheFirstEventOfEachID(t *testing.T) {
	f := dedupWork(options{keys: 1000, stateDuration: 20 * time.Millisecond}).flow
	var firsts, duplicates []string
	seen := map[string]bool{}
	for _, i := range slices.AppendSeq(slices.Collect(between(-f.head, f.firstCloser())), f.closers(1)) {
		text, _, _ := f.event(nil, i)
		var e struct {
			ID    string
			Price int
		}
		if err := json.Unmarshal(text, &e); err != nil || f.timeMs(i) > f.timeMs(i+1) {
			t.Fatalf("event %d is %s, and the next is at %d: %v", i, text, f.timeMs(i+1), err)
		}
		row := fmt.Sprintf(`{"price":%d,"id":%q}`, e.Price, e.ID)
		if seen[e.ID] {
			duplicates = append(duplicates, row)
		} else {
			firsts = append(firsts, row)
		}
		seen[e.ID] = true
	}
	if len(duplicates) != repeats {
		t.Fatalf("%d events repeat an ID, want %d", len(duplicates), repeats)
	}
	for name, rows := range map[string][]string{
		"right":    firsts,
		"missing":  firsts[1:],
		"repeated": slices.Concat(firsts, duplicates[:1]),
		"the last": slices.Concat(firsts[1:], duplicates[:1]),
	} {
		var got checksum
		for _, row := range slices.Backward(rows) {
			got.add(nil, []byte(row))
		}
		if passes := got == f.checksum(); passes != (name == "right") {
			t.Errorf("%s: passes is %v", name, passes)
		}
	}
}
