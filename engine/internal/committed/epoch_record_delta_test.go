package committed

import (
	"slices"
	"testing"
)

// expectDelta commits a row, and checks how that is recorded.
func (e *epochs) expectDelta(want bool) {
	e.Helper()
	e.last.AllowDeltas(true)
	keys := e.commit(100)
	if slices.Contains(keys, EpochKey) == want || (e.topic[DeltaKey] != nil) != want {
		e.Fatalf("epoch %d has written %q, and left the delta %q", e.last.Number.Load(), keys, e.topic[DeltaKey])
	}
	offset, _ := e.last.Positions.At(e.source, e.tp.String()).Offset()
	if r := e.recorded().Epoch; r.Epoch != e.last.Number.Load() || r.Offsets[e.tp.String()] != offset || r.Names == nil {
		e.Fatalf("epoch %d at offset %d is read as %+v", e.last.Number.Load(), offset, r)
	}
}

func TestDeltas(t *testing.T) {
	e := newEpochs(t, indexedFile)
	e.expectDelta(false)
	e.expectDelta(true)

	e.last.Sinks.Reopened = []string{"out"} // which no delta holds
	e.write(100)                            // and aborts
	e.expectDelta(false)
	e.expectDelta(true)

	e.start(indexedFile)
	e.expectDelta(false)
	e.expectDelta(true)

	e.last.AllowDeltas(false)
	e.commit()
	if e.topic[DeltaKey] != nil {
		t.Error("the delta has stayed")
	}
}
