package topic

import (
	"bytes"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/tracecontext"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/log/record"
)

var (
	parentHeader = []byte(tracecontext.ParentHeader)
	stateHeader  = []byte(tracecontext.StateHeader)
)

// appendTrace appends a record's trace context to dst, if it has a valid one. The last header of
// each name counts, as in Kafka's lastHeader.
func appendTrace(dst []byte, r *record.Record) []byte {
	var parent, state []byte
	all := r.Headers()
	for all.Next() {
		switch {
		case bytes.EqualFold(all.Key, parentHeader):
			parent = all.Value
		case bytes.EqualFold(all.Key, stateHeader):
			state = all.Value
		}
	}
	return tracecontext.Append(dst, parent, state)
}

// traceEncoder turns trace contexts into headers, except those that the sink's `headers` names.
type traceEncoder struct {
	ownParent, ownState bool
	headers             []client.Header // reused
}

func newTraceEncoder(own []headerProgram) traceEncoder {
	sets := func(name string) bool {
		return slices.ContainsFunc(own, func(p headerProgram) bool { return strings.EqualFold(p.name, name) })
	}
	return traceEncoder{ownParent: sets(tracecontext.ParentHeader), ownState: sets(tracecontext.StateHeader)}
}

// with returns headers followed by those of a context. The result is valid until the next call.
func (e *traceEncoder) with(headers []client.Header, context []byte) []client.Header {
	parent, state := tracecontext.Split(context)
	if parent == nil || e.ownParent { // a tracestate is meaningless beside another traceparent
		return headers
	}
	e.headers = append(append(e.headers[:0], headers...), client.Header{Key: parentHeader, Value: parent})
	if len(state) > 0 && !e.ownState {
		e.headers = append(e.headers, client.Header{Key: stateHeader, Value: state})
	}
	return e.headers
}
