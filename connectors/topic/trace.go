package topic

import (
	"bytes"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/net/tracecontext"
)

var (
	parentHeader  = []byte(tracecontext.ParentHeader)
	stateHeader   = []byte(tracecontext.StateHeader)
	baggageHeader = []byte(tracecontext.BaggageHeader)
)

// appendTrace appends a record's trace context to dst, if it has a valid one. The last header of
// each name counts, as in Kafka's lastHeader.
func appendTrace(dst []byte, r *record.Record, p tracecontext.Propagators) []byte {
	var h tracecontext.Headers
	all := r.Headers()
	for all.Next() {
		switch {
		case bytes.EqualFold(all.Key, parentHeader):
			h.Parent = all.Value
		case bytes.EqualFold(all.Key, stateHeader):
			h.State = all.Value
		case bytes.EqualFold(all.Key, baggageHeader):
			h.Baggage = all.Value
		}
	}
	return tracecontext.Append(dst, p.Select(h))
}

// traceEncoder turns trace contexts into headers, except those that the sink's `headers` names.
type traceEncoder struct {
	propagators tracecontext.Propagators
	ownState    bool
	headers     []client.Header // reused
}

func newTraceEncoder(own []headerProgram) traceEncoder {
	sets := func(name string) bool {
		return slices.ContainsFunc(own, func(p headerProgram) bool { return strings.EqualFold(p.name, name) })
	}
	p, _ := tracecontext.FromEnv()
	// A sink with its own traceparent begins another context, or turns propagation off.
	p.Baggage = p.Baggage && !sets(tracecontext.ParentHeader) && !sets(tracecontext.BaggageHeader)
	p.Trace = p.Trace && !sets(tracecontext.ParentHeader)
	return traceEncoder{propagators: p, ownState: sets(tracecontext.StateHeader)}
}

// with returns headers followed by those of a context. The result is valid until the next call.
func (e *traceEncoder) with(headers []client.Header, context []byte) []client.Header {
	if len(context) == 0 {
		return headers
	}
	h := e.propagators.Select(tracecontext.Split(context))
	if e.ownState {
		h.State = nil
	}
	e.headers = append(e.headers[:0], headers...)
	for _, header := range [...]client.Header{{Key: parentHeader, Value: h.Parent}, {Key: stateHeader, Value: h.State}, {Key: baggageHeader, Value: h.Baggage}} {
		if len(header.Value) > 0 {
			e.headers = append(e.headers, header)
		}
	}
	return e.headers
}
