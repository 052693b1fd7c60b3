package main

import (
	"encoding/json"
	"testing"
	"time"
)

// A late event would be dropped or not by chance, and a partition without a closer would hold the last window open.
func TestFlowsAreInOrderAndCloseEveryPartition(t *testing.T) {
	for _, w := range steadyWorks(options{rows: 1000, keys: 1000, duration: 20 * time.Millisecond}) {
		f := w.flow
		for i := range between(-f.head, f.firstCloser()) {
			if text, _, key := f.event(nil, i); !json.Valid(text) || key < 0 || f.timeMs(i) > f.timeMs(i+1) {
				t.Fatalf("%s: event %d is %s with key %d, and the next is at %d", w.name, i, text, key, f.timeMs(i+1))
			}
		}
		reached := map[[2]any]bool{}
		for i := range f.closers(w.partitions) {
			_, topic, key := f.event(nil, i)
			reached[[2]any{topic, key % w.partitions}] = true
		}
		if want := len(w.inputs()) * w.partitions; len(reached) != want {
			t.Errorf("%s: the closers reach %d of %d partitions", w.name, len(reached), want)
		}
	}
}

func TestResultDue(t *testing.T) {
	event, _, _ := flow{rate: 1000, counted: time.Second}.event(nil, 14)
	for result, want := range map[string]time.Duration{
		string(event): 2 * requestEvery,
		`{"window_end":"2026-01-01T00:00:10Z","bids":1}`: 11 * time.Second,
		`{"window_end":"2026-01-01 00:00:10"}`:           11 * time.Second,
	} {
		if got := resultDue([]byte(result)); got != want {
			t.Errorf("%s is due after %v, want %v", result, got, want)
		}
	}
}

// The filter seemed to lose rows, because those of one auction had the same key.
func TestOnlyUpdatesReplaceResults(t *testing.T) {
	for updates, want := range map[bool]int{false: 2, true: 1} {
		results := newRows(millrace, 0)
		add := work{updates: updates}.adding(results)
		add([]byte("7"), []byte(`{"price":1}`))
		add([]byte("7"), []byte(`{"price":2}`))
		if err := results.finish(); err != nil || results.total != want {
			t.Errorf("updates %v: %d rows, %v; want %d", updates, results.total, err, want)
		}
	}
}
