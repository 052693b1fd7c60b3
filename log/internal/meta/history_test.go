package meta

import (
	"errors"
	"testing"
)

// A History is bounded, yet a node that was away for many restarts must not take it for a copy.
func TestHistoryOfManyStarts(t *testing.T) {
	var h, backup History
	var first, registered *Broker
	for i := range uint64(3 * maxStarts) {
		backup = h
		start := Stamp{ID{1, byte(i), byte(i >> 8)}, 10*i + 1}
		h = h.Begin(start, registered, i)
		registered = &Broker{Incarnation: start.Incarnation, Epoch: int64(i + 1)}
		if i == 0 {
			first = registered
		}
		if h.Check(first) != nil || h.Check(registered) != nil || !h.includes(Stamp{first.Incarnation, 5}) || len(h.Starts) > maxStarts {
			t.Fatalf("start %d: %+v", i, h)
		}
	}
	seen := h.Starts[len(h.Starts)-1]
	for i := range uint64(3 * maxStarts) {
		backup = backup.Begin(Stamp{ID{2, byte(i), byte(i >> 8)}, seen.Saves + i}, nil, 0)
		if !errors.Is(backup.Check(registered), ErrOldCopy) || backup.includes(seen) || len(backup.Starts) > maxStarts {
			t.Fatalf("the backup passes at its start %d", i)
		}
	}
}
