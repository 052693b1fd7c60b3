package protobuf

import (
	"errors"
	"fmt"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The seconds of a google.protobuf.Timestamp lie in the years 1 to 9999.
const minSeconds, maxSeconds = -62135596800, 253402300799

var errTimeRange = errors.New("a Timestamp outside of the years 1 to 9999")

// integer returns the value of an integer or enum; that of a uint64 must be converted. Libraries cut a
// value that is too wide for the field, which here is an error.
func (f *field) integer(v value) (int64, error) {
	n := int64(v)
	switch f.kind {
	case protoreflect.Sint32Kind, protoreflect.Sint64Kind:
		n = protowire.DecodeZigZag(v)
	case protoreflect.Sfixed32Kind:
		n = int64(int32(v))
	}
	if f.isUint64() {
		return n, nil
	}
	return n, f.holds(n)
}

// holds returns an error unless n is in the range of an integer field.
func (f *field) holds(n int64) error {
	ok := true
	switch f.kind {
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind, protoreflect.EnumKind:
		ok = n == int64(int32(n))
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		ok = n == int64(uint32(n))
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		ok = n >= 0
	}
	if !ok {
		return fmt.Errorf("%d is out of range for %s", n, f.typeName())
	}
	return nil
}

// float returns the value of a float or double, and its width.
func (f *field) float(v value) (x float64, bits int) {
	if f.kind == protoreflect.FloatKind {
		return float64(math.Float32frombits(uint32(v))), 32
	}
	return math.Float64frombits(v), 64
}

// orZero returns the value in the slot of a scalar.
func orZero(slot []value) value {
	if len(slot) == 0 {
		return 0
	}
	return slot[0]
}

// timestamp reads a google.protobuf.Timestamp.
func (s *scanner) timestamp(m *message, parts []value) (seconds, nanos int64, err error) {
	slots, err := s.enter(m.whole, parts)
	if err != nil {
		return 0, 0, err
	}
	s.leave()
	seconds, nanos = int64(orZero(slots[secondsField])), int64(orZero(slots[nanosField]))
	switch {
	case seconds < minSeconds || seconds > maxSeconds:
		err = errTimeRange
	case nanos < 0 || nanos >= 1e9:
		err = fmt.Errorf("a Timestamp with %d nanoseconds", nanos)
	}
	return seconds, nanos, err
}

// decimal reads a confluent.type.Decimal. unscaled is in two's complement, big-endian.
func (s *scanner) decimal(m *message, parts []value) (unscaled []byte, scale int, err error) {
	slots, err := s.enter(m.whole, parts)
	if err != nil {
		return nil, 0, err
	}
	s.leave()
	if unscaled = s.bytes(orZero(slots[unscaledField])); len(unscaled) == 0 {
		unscaled = zeroByte
	}
	n, err := m.fields[scaleField].integer(orZero(slots[scaleField]))
	if err == nil && (len(unscaled) > maxDecimalBytes || n < -maxDecimalScale || n > maxDecimalScale) {
		err = errDecimalSize
	}
	return unscaled, int(n), err
}

// Limits on a Decimal. They are tight because a few bytes can ask for a long text, in each element of a list.
const maxDecimalBytes, maxDecimalScale = 128, 300

var (
	zeroByte       = []byte{0}
	errDecimalSize = fmt.Errorf("a Decimal of more than %d bytes, or with a scale beyond ±%d", maxDecimalBytes, maxDecimalScale)
)
