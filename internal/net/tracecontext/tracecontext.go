// Package tracecontext validates the headers of W3C Trace Context and W3C Baggage, and packs them
// into the form of columnar.Traces. Unlike OpenTelemetry's propagators it does not allocate, so it
// can see every record.
package tracecontext

import (
	"bytes"
	"slices"
	"strings"
)

// The names of the headers.
const (
	ParentHeader  = "traceparent"
	StateHeader   = "tracestate"
	BaggageHeader = "baggage"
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

// knownFlags are sampled and random-trace-id. The others are reserved and must be cleared.
const knownFlags = 3

// The sizes that the standards ask everyone to propagate.
const (
	maxStateBytes    = 512
	maxStateMembers  = 32
	largeMemberBytes = 128 // larger members of a tracestate are dropped first
	maxBaggageBytes  = 8192
)

// maxValidStateBytes bounds the work on a tracestate: keys and values have at most 256 bytes.
const maxValidStateBytes = maxStateMembers * (2*256 + len("=, "))

// baggageMark precedes the baggage in a context. No valid header contains it.
const baggageMark = '\n'

// Headers holds the header values of one record. An empty value stands for no header.
type Headers struct{ Parent, State, Baggage []byte }

// Append appends the context of h to dst, without what is malformed. A tracestate needs a valid
// traceparent; baggage does not. A future version of traceparent is read as version 00.
func Append(dst []byte, h Headers) []byte {
	if validParent(h.Parent) {
		dst = append(append(dst, "00-"...), h.Parent[traceAt:flagsAt]...)
		dst = append(dst, '0', '0'+byte(hexDigits[h.Parent[parentBytes-1]]&knownFlags))
		dst = appendState(dst, h.State)
	}
	if baggage := firstMembers(h.Baggage, maxBaggageBytes); len(baggage) > 0 && validBaggage(baggage) {
		dst = append(append(dst, baggageMark), baggage...)
	}
	return dst
}

// Split returns the header values of a context.
func Split(context []byte) (h Headers) {
	if context, h.Baggage, _ = bytes.Cut(context, []byte{baggageMark}); len(context) >= parentBytes {
		h.Parent, h.State = context[:parentBytes], context[parentBytes:]
	}
	return h
}

// Sampled reports whether the caller records the context's trace.
func Sampled(context []byte) bool {
	return len(context) >= parentBytes && context[0] != baggageMark && hexDigits[context[parentBytes-1]]&1 == 1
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

// appendState appends a tracestate if it is valid. One that is too long first loses its large
// members and then the others, both from the end, where the oldest are.
func appendState(dst, state []byte) []byte {
	if len(state) == 0 {
		return dst
	}
	start := len(dst)
	dst = append(dst, firstMembers(state, maxValidStateBytes)...)
	for end := len(dst); end > start && len(dst)-start > maxStateBytes; {
		comma := start + bytes.LastIndexByte(dst[start:end], ',') // start-1 for the first member
		if len(bytes.Trim(dst[comma+1:end], " \t")) > largeMemberBytes {
			if comma >= start {
				dst = slices.Delete(dst, comma, end)
			} else {
				dst = slices.Delete(dst, start, min(end+1, len(dst)))
			}
		}
		end = comma
	}
	if state = firstMembers(dst[start:], maxStateBytes); !validState(state) {
		return dst[:start]
	}
	return dst[:start+len(state)]
}

// firstMembers returns as many whole members of a list as fit into maxBytes.
func firstMembers(list []byte, maxBytes int) []byte {
	if len(list) <= maxBytes {
		return list
	}
	return list[:max(0, bytes.LastIndexByte(list[:maxBytes+1], ','))]
}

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

// validBaggage reports whether every member is printable ASCII and begins with a key.
func validBaggage(baggage []byte) bool {
	for member := range bytes.SplitSeq(baggage, []byte(",")) {
		key, _, ok := bytes.Cut(member, []byte("="))
		if key = bytes.Trim(key, " \t"); !ok || len(key) == 0 || bytes.ContainsFunc(key, illegalInToken) {
			return false
		}
	}
	return !bytes.ContainsFunc(baggage, func(r rune) bool { return r < ' ' && r != '\t' || r > '~' })
}

func illegalInToken(r rune) bool { return r <= ' ' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r) }
