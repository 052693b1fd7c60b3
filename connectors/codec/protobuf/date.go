package protobuf

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// The fields of google.type.Date, by index.
const yearField, monthField, dayField = 0, 1, 2

// isDate reports whether f is a google.type.Date. That is not a meaning: it may lack its year or day, so it
// remains an object in JSON and for columns that declare it so.
func (f *field) isDate() bool {
	const part = protoreflect.Int32Kind
	return f.message != nil && f.message.FullName() == "google.type.Date" && hasFields(f.message.MessageDescriptor, part, part, part)
}

// date reads a google.type.Date as the value of a date column.
func (s *scanner) date(m *message, parts []value) (int64, error) {
	slots, err := s.enter(m.whole, parts)
	if err != nil {
		return 0, err
	}
	s.leave()
	year := int64(orZero(slots[yearField]))
	month := int64(orZero(slots[monthField]))
	day := int64(orZero(slots[dayField]))
	date, ok := scalar.MakeDate(year, month, day)
	if !ok {
		return 0, fmt.Errorf("%04d-%02d-%02d is %w; to read its parts, declare it {year: int64, month: int64, day: int64}", year, month, day, columnar.ErrDateRange)
	}
	return date, nil
}

func appendDate(dst []byte, date int64) ([]byte, error) {
	year, month, day := calendar.Date(date / columnar.MillisPerDay)
	return appendNumberField(appendNumberField(appendNumberField(dst, yearField, year), monthField, month), dayField, day), nil
}
