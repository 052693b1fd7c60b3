package spans

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

var sink = &dsl.Node{Name: "out", Sink: &connectors.SinkPlan{}}

func newRecorder() (*Recorder, *tracetest.SpanRecorder) {
	got := tracetest.NewSpanRecorder()
	return New(sdk.NewTracerProvider(sdk.WithSpanProcessor(got), sdk.WithSampler(sdk.AlwaysSample())), "p"), got
}

func traced(rows int, flags string) *columnar.Batch {
	b := &columnar.Batch{Rows: rows, Traces: &columnar.Traces{}}
	for row := range rows {
		b.Traces.Add(row, []byte("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-"+flags))
	}
	return b
}

func TestSpansAreBoundedByTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, got := newRecorder()
		task, b := r.NewTask(), traced(1000, "01")
		for range 400 { // two seconds
			task.Wrote(sink, b)
			task.Barrier()
			r.EndEpoch(Epoch{Began: time.Now(), CommitBegan: time.Now()})
			time.Sleep(5 * time.Millisecond)
		}
		counts := map[string]int{}
		for _, s := range got.Ended() {
			counts[s.Name()]++
		}
		if want := map[string]int{"epoch": 20, "commit": 20, "send out": 200}; !maps.Equal(counts, want) {
			t.Errorf("got %v, want %v", counts, want)
		}
	})
}

// A split reads on while the previous epoch commits.
func TestRecordSharesTheFateOfItsEpoch(t *testing.T) {
	r, got := newRecorder()
	task := r.NewTask()
	task.Wrote(sink, traced(1, "01"))
	task.Wrote(sink, traced(1, "00"))
	r.EndEpoch(Epoch{Number: 1, CommitBegan: time.Now()})
	got.Reset()
	task.Barrier()
	r.EndEpoch(Epoch{Number: 2, Failure: "fenced"})
	ended := got.Ended()
	if len(ended) != 2 || !ended[0].Links()[0].SpanContext.Equal(ended[1].SpanContext()) {
		t.Fatalf("want a record that links to its epoch, got %+v", ended)
	}
	for _, s := range ended {
		if s.Status() != (sdk.Status{Code: codes.Error, Description: "fenced"}) {
			t.Errorf("%s has the status %v", s.Name(), s.Status())
		}
	}
}
