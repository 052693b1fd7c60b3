package topic

import (
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

const traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

// cramped is a topic whose records have no room for headers.
type cramped struct{ *written }

func (cramped) AppendWithHeaders(string, int32, int64, []byte, []byte, []client.Header) error {
	return fmt.Errorf("%w: %w", connectors.ErrRecordRefused, client.ErrRecordTooLarge)
}

func TestTraceNeverCostsARow(t *testing.T) {
	s := schema(t, "n:int64")
	b := rows(s, []any{1})
	b.Traces = &columnar.Traces{}
	b.Traces.Add(0, []byte(traceparent))
	w := &written{partitions: 1}
	for _, out := range []connectors.LogWriter{w, cramped{w}, struct{ connectors.LogWriter }{w}} {
		if err := sinkOf(t, s).Write(b, out, func(_ int32, err error) { t.Error(err) }); err != nil {
			t.Fatal(err)
		}
	}
	const plain = `t/0 now none {"n":1}`
	if want := []string{plain + " traceparent=" + traceparent, plain, plain}; !slices.Equal(w.records, want) {
		t.Errorf("wrote %q, want %q", w.records, want)
	}
}

func TestOwnTracestateWins(t *testing.T) {
	e := newTraceEncoder([]headerProgram{{name: "tracestate"}})
	got := e.with([]client.Header{{Key: stateHeader, Value: []byte("mine=1")}}, []byte(traceparent+"theirs=1"))
	if want := "[{tracestate mine=1} {traceparent " + traceparent + "}]"; fmt.Sprintf("%s", got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Baggage was dropped, and OTEL_PROPAGATORS was ignored.
func TestPropagators(t *testing.T) {
	for _, c := range []struct{ env, own, want string }{
		{"", "", "[{traceparent " + traceparent + "} {baggage user=ann}]"},
		{"", "Baggage", "[{traceparent " + traceparent + "}]"},
		{"", "traceparent", "[]"},
		{"baggage", "", "[{baggage user=ann}]"},
		{"none", "", "[]"},
	} {
		t.Setenv("OTEL_PROPAGATORS", c.env)
		e := newTraceEncoder([]headerProgram{{name: c.own}})
		if got := fmt.Sprintf("%s", e.with(nil, []byte(traceparent+"\nuser=ann"))); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
