package fit

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

var errPlainDays = errors.New("not a date such as 20260131; if it counts days since 1970, set time_format: epoch")

// Date reads a plain number as the value of a date column. Spreadsheets and databases count days from different
// years, so a count needs Trusted. None has eight digits.
func (e *Epochs) Date(n int64) (int64, error) {
	if date, ok := scalar.MakeDate(n/1e4, n/100%100, n%100); ok && n >= 1000_01_01 {
		return date, nil
	}
	date, err := columnar.DateOf(n)
	if err == nil && !e.Trusted {
		return 0, errPlainDays
	}
	return date, err
}

// appendDate appends a number to a column of dates, as read converts it.
func appendDate(col *columnar.Buffer, n int64, read func(int64) (int64, error)) error {
	date, err := read(n)
	if err != nil {
		return fmt.Errorf("%d is %w", n, err)
	}
	col.AppendInt64(date)
	return nil
}

func appendDateText(col *columnar.Buffer, text []byte) error {
	date, err := scalar.ParseDate(text)
	if err != nil {
		return fmt.Errorf("%q is %w", Short(text), err)
	}
	col.AppendInt64(date)
	return nil
}
