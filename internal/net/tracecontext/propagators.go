package tracecontext

import (
	"os"
	"strings"
)

// Propagators selects the headers that are passed on.
type Propagators struct{ Trace, Baggage bool }

// FromEnv returns the propagators that OTEL_PROPAGATORS lists, and the names in it that are not
// supported. As OpenTelemetry specifies, those are ignored, and the default is both propagators.
func FromEnv() (p Propagators, unsupported []string) {
	none := false
	for name := range strings.SplitSeq(strings.ToLower(os.Getenv("OTEL_PROPAGATORS")), ",") {
		switch name = strings.TrimSpace(name); name {
		case "":
		case "tracecontext":
			p.Trace = true
		case "baggage":
			p.Baggage = true
		case "none":
			none = true
		default:
			unsupported = append(unsupported, name)
		}
	}
	if none || p == (Propagators{}) {
		p = Propagators{Trace: !none, Baggage: !none}
	}
	return p, unsupported
}

// Select returns h without the headers that p does not pass on.
func (p Propagators) Select(h Headers) Headers {
	if !p.Trace {
		h.Parent, h.State = nil, nil
	}
	if !p.Baggage {
		h.Baggage = nil
	}
	return h
}
