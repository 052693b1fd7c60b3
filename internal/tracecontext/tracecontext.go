// Package tracecontext validates the headers of W3C Trace Context and packs them into the form of
// columnar.Traces. Unlike OpenTelemetry's propagator it does not allocate, so it can see every record.
package tracecontext

import "bytes"

// The names of the headers.
const (
	ParentHeader = "traceparent"
	StateHeader  = "tracestate"
)

// Offsets in a traceparent:
//
//	00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
//	   trace ID                         span ID          flags
const (
	traceAt     = 3
	spanAt      = 36
	flagsAt     = 53
	parentBytes = 55
)

// The size of a tracestate that the standard asks everyone to propagate.
const (
	maxStateBytes   = 512
	maxStateMembers = 32
)

// Append appends the context of two header values to dst. It appends nothing if parent is
// malformed, and only the parent if state is. A future version is read as version 00.
func Append(dst, parent, state []byte) []byte {
	if !validParent(parent) {
		return dst
	}
	dst = append(append(dst, "00-"...), parent[traceAt:parentBytes]...)
	if len(state) > maxStateBytes { // the last members are the oldest
		state = state[:max(0, bytes.LastIndexByte(state[:maxStateBytes+1], ','))]
	}
	if len(state) == 0 || !validState(state) {
		return dst
	}
	return append(dst, state...)
}

// Split returns the header values of a context. Both are empty if it is.
func Split(context []byte) (parent, state []byte) {
	if len(context) < parentBytes {
		return nil, nil
	}
	return context[:parentBytes], context[parentBytes:]
}

// Sampled reports whether the caller records the context's trace.
func Sampled(context []byte) bool {
	return len(context) >= parentBytes && hexDigits[context[parentBytes-1]]&1 == 1
}

func validParent(p []byte) bool {
	if len(p) < parentBytes || p[traceAt-1] != '-' || p[spanAt-1] != '-' || p[flagsAt-1] != '-' {
		return false
	}
	version := digitBits(p[:traceAt-1])
	if version < 0 || string(p[:traceAt-1]) == "ff" || len(p) > parentBytes && (version == 0 || p[parentBytes] != '-') {
		return false
	}
	return digitBits(p[traceAt:spanAt-1]) > 0 && digitBits(p[spanAt:flagsAt-1]) > 0 && digitBits(p[flagsAt:parentBytes]) >= 0
}

// digitBits ORs the values of hex digits: it returns 0 if all are zero, and -1 if any is invalid.
func digitBits(digits []byte) (bits int8) {
	for _, c := range digits {
		bits |= hexDigits[c]
	}
	return bits
}

// hexDigits holds the value of each lower-case hex digit, and -1 for other bytes.
var hexDigits = func() (values [256]int8) {
	for c := range values {
		values[c] = int8(bytes.IndexByte([]byte("0123456789abcdef"), byte(c)))
	}
	return values
}()

func validState(state []byte) bool {
	members := 0
	for member := range bytes.SplitSeq(state, []byte(",")) {
		if member = bytes.Trim(member, " \t"); len(member) == 0 {
			continue
		}
		key, value, _ := bytes.Cut(member, []byte("="))
		if len(key) == 0 || len(value) == 0 || bytes.ContainsFunc(key, illegalInKey) || bytes.ContainsFunc(value, illegalInValue) {
			return false
		}
		members++
	}
	return members > 0 && members <= maxStateMembers
}

func illegalInKey(r rune) bool {
	return !('a' <= r && r <= 'z' || '0' <= r && r <= '9' || r == '_' || r == '-' || r == '*' || r == '/' || r == '@')
}

func illegalInValue(r rune) bool { return r < ' ' || r > '~' || r == '=' }
