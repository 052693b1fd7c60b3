package spans

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/net/tracecontext"
	"github.com/millrace/millrace/operators/columnar"
)

// operation is what happened to a record.
type operation int

const (
	process operation = iota
	send
	fail
)

// operations follow OpenTelemetry's conventions for messaging, where the conventions name the operation.
var operations = [...]struct {
	name string
	kind trace.SpanKind
}{
	process: {"process", trace.SpanKindConsumer},
	send:    {"send", trace.SpanKindProducer},
	fail:    {"fail", trace.SpanKindInternal},
}

// Task collects the pending spans of one goroutine's sampled records. A nil Task collects nothing.
type Task struct {
	recorder *Recorder
	pending  []pendingSpan // collected since the last barrier
}

// NewTask returns a Task, or nil if r is nil.
func (r *Recorder) NewTask() *Task {
	if r == nil {
		return nil
	}
	return &Task{recorder: r}
}

// Read adds a pending span for each sampled row that a source has read.
func (t *Task) Read(source *dsl.Node, b *columnar.Batch) {
	if t != nil && b.Traces != nil {
		topic, partition := connector.LogTopics(source.Source).PartitionOf(b.Pos.Split, b.Pos.Partition)
		t.addRows(pendingSpan{op: process, node: source.Name, topic: topic, partition: partition}, b)
	}
}

// Wrote adds a pending span for each sampled row that a sink has accepted.
func (t *Task) Wrote(sink *dsl.Node, b *columnar.Batch) {
	if t != nil && b.Traces != nil {
		t.addRows(pendingSpan{op: send, node: sink.Name, topic: sink.Sink.Topic}, b)
	}
}

// Failed adds a pending span for a sampled row that failed at a node. The cause is left out, since it can quote the
// record.
func (t *Task) Failed(node *dsl.Node, context []byte) {
	if t != nil && tracecontext.Sampled(context) {
		t.add(pendingSpan{op: fail, node: node.Name}, context)
	}
}

// Barrier hands the pending spans over to the epoch that is ending.
func (t *Task) Barrier() {
	if t == nil || len(t.pending) == 0 {
		return
	}
	r := t.recorder
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending, t.pending = append(r.pending, t.pending...), nil
}

func (t *Task) addRows(n pendingSpan, b *columnar.Batch) {
	for row := range b.Selected() {
		context := b.Traces.At(row)
		if !tracecontext.Sampled(context) {
			continue
		}
		if n.op == process {
			n.offset = b.Pos.Offset[row]
		}
		if !t.add(n, context) {
			return
		}
	}
}

// add keeps a pending span if the rate limit allows it, and reports whether it did.
func (t *Task) add(n pendingSpan, context []byte) bool {
	if n.at = time.Now(); !t.recorder.admit(n.op, n.at) {
		return false
	}
	h := tracecontext.Split(context)
	n.headers = propagation.MapCarrier{tracecontext.ParentHeader: string(h.Parent), tracecontext.StateHeader: string(h.State)}
	t.pending = append(t.pending, n)
	return true
}

// pendingSpan holds what is needed to create a record's span once its epoch has ended.
type pendingSpan struct {
	op          operation
	at          time.Time
	headers     propagation.MapCarrier
	node, topic string // topic is empty for other connectors
	partition   int32  // partition and offset are set for a record that was read
	offset      int64
}

// start starts the span, as a child of the span that the record's trace context names.
func (n pendingSpan) start(tracer trace.Tracer, common trace.SpanStartOption) trace.Span {
	op, parent := operations[n.op], propagation.TraceContext{}.Extract(context.Background(), n.headers)
	_, s := tracer.Start(parent, op.name+" "+cmp.Or(n.topic, n.node), common, trace.WithSpanKind(op.kind), trace.WithTimestamp(n.at))
	s.SetAttributes(attribute.String("millrace.node", n.node))
	if n.op == fail {
		s.SetStatus(codes.Error, "the row failed")
	}
	if n.topic == "" {
		return s
	}
	s.SetAttributes(
		attribute.String("messaging.system", "kafka"), attribute.String("messaging.destination.name", n.topic),
		attribute.String("messaging.operation.name", op.name), attribute.String("messaging.operation.type", op.name),
	)
	if n.op == process {
		s.SetAttributes(attribute.String("messaging.destination.partition.id", strconv.Itoa(int(n.partition))), attribute.Int64("messaging.kafka.offset", n.offset))
	}
	return s
}
