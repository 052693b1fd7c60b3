package table

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/millrace/millrace/connectors/codec/avro"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/text/calendar"
)

// FirstPartitionID is the ID of a table's first partition field.
const FirstPartitionID = 1000

// Spec is one version of a table's partitioning.
type Spec struct {
	ID     int              `json:"spec-id"`
	Fields []PartitionField `json:"fields"`
}

// PartitionField is a value that all rows of a data file share.
type PartitionField struct {
	ID        int       `json:"field-id"`
	Name      string    `json:"name"`
	SourceID  int       `json:"source-id"`
	Transform Transform `json:"transform"`
}

// Type returns the type of the field's values. ok is false if they cannot be written.
func (f PartitionField) Type(s *Schema) (_ Type, ok bool) {
	var source Type
	if field := s.Fields.Find(f.SourceID); field != nil {
		source = field.Type
	}
	return f.Transform.Result(source)
}

// Transform computes a partition's value from a column.
type Transform string

// The transforms that can be written. Void, which is always null, stands for a field that was dropped.
const (
	Identity Transform = "identity"
	Hour     Transform = "hour"
	Day      Transform = "day"
	Month    Transform = "month"
	Year     Transform = "year"
	Void     Transform = "void"
)

// Result returns the type to which t turns another. ok is false if that cannot be written.
func (t Transform) Result(source Type) (_ Type, ok bool) {
	instant := source.Kind == Timestamp || source.Kind == TimestampTZ
	switch t {
	case Identity, Void:
		if avroType(source, 0) != nil {
			return source, true
		}
		return Type{Kind: Int}, t == Void
	case Hour:
		return Type{Kind: Int}, instant
	case Day:
		return Type{Kind: Date}, instant || source.Kind == Date
	case Month, Year:
		return Type{Kind: Int}, instant || source.Kind == Date
	}
	return Type{}, false
}

// Count returns the hours, days, months or years from 1970 to a time in UTC, rounded down.
func (t Transform) Count(micros int64) int64 {
	if t == Hour {
		return calendar.FloorDiv(micros, calendar.Day/24)
	}
	days := calendar.FloorDiv(micros, calendar.Day)
	if t == Day {
		return days
	}
	year, month, _ := calendar.Date(days)
	if t == Year {
		return year - 1970
	}
	return (year-1970)*12 + month - 1
}

// Partition has a data file's values by PartitionField.ID: nil, or a bool, int64, string or []byte. A date is a
// number of days, and a decimal is its units in big-endian two's complement.
type Partition = avro.Record

// partitionRange collects the values of one partition field in a manifest, by which readers skip it.
type partitionRange struct {
	id        int
	typ       Type
	null      bool
	low, high any
}

// add includes a file's value. It gives a decimal the size of the type, which may have been widened.
func (r *partitionRange) add(p Partition) {
	if units := as[[]byte](p[r.id]); r.typ.Kind == Decimal && len(units) > 0 {
		p[r.id] = fit.AppendSigned(nil, units, r.typ.DecimalBytes())
	}
	switch v := p[r.id]; {
	case v == nil:
		r.null = true
	case r.low == nil:
		r.low, r.high = v, v
	case r.compare(v, r.low) < 0:
		r.low = v
	case r.compare(v, r.high) > 0:
		r.high = v
	}
}

func (r *partitionRange) compare(a, b any) int {
	if n, ok := a.(int64); ok {
		return cmp.Compare(n, as[int64](b))
	}
	if units := as[[]byte](a); r.typ.Kind == Decimal && len(units) > 0 {
		return fit.CompareSigned(units, as[[]byte](b))
	}
	return bytes.Compare(r.bound(a), r.bound(b))
}

// bound returns a value in the format's binary form.
func (r *partitionRange) bound(v any) []byte {
	switch v := v.(type) {
	case bool:
		if v {
			return []byte{1}
		}
		return []byte{0}
	case int64:
		if r.typ.Kind == Int || r.typ.Kind == Date {
			return binary.LittleEndian.AppendUint32(nil, uint32(v))
		}
		return binary.LittleEndian.AppendUint64(nil, uint64(v))
	case string:
		return []byte(v)
	}
	if r.typ.Kind == Decimal {
		return fit.TrimSigned(as[[]byte](v))
	}
	return as[[]byte](v)
}

func (r *partitionRange) summary() avro.Record {
	s := avro.Record{rangeHasNull: r.null, rangeHasNaN: false}
	if r.low != nil {
		s[rangeLow], s[rangeHigh] = r.bound(r.low), r.bound(r.high)
	}
	return s
}
