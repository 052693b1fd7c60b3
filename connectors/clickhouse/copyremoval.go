package clickhouse

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors/internal/pertable"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators/columnar"
)

// remove deletes the rows of pertable.Step.Removed.
func (w *copyWrite) remove(ctx context.Context) error {
	var alternatives []string
	for _, all := range w.Removed {
		var conditions []string
		for _, b := range all {
			columns := w.Next.Source.Columns
			more, err := conditionsOf(b, columns[slices.IndexFunc(columns, func(c dbcopy.Column) bool { return c.Name == b.Column })].Type)
			if err != nil {
				return err
			}
			conditions = append(conditions, more...)
		}
		alternatives = append(alternatives, strings.Join(conditions, " AND "))
	}
	if alternatives == nil {
		return nil
	}
	return w.runOn(ctx, w.into, w.sweepSQL(versionMs(w.Rows()), w.Rows().From)+" AND ("+strings.Join(alternatives, " OR ")+")")
}

// conditionsOf compares dates and times as numbers, since a bound can lie outside the server's years.
func conditionsOf(b reread.Bound, t columnar.Type) (conditions []string, err error) {
	column := ident(b.Column)
	switch t.Kind {
	case columnar.Date:
		column = fmt.Sprintf("toInt32(%s) * %d", column, columnar.MillisPerDay)
	case columnar.Timestamp:
		column = "toUnixTimestamp64Micro(" + column + ")"
	case columnar.String:
		column = "toString(" + column + ")"
	}
	value := func(encoded []byte) string {
		decoded := columnar.NewBuffer(t, 1)
		if columnar.DecodeKey(encoded, []*columnar.Buffer{decoded}) != nil {
			err = pertable.ErrStale
			return ""
		}
		switch t.Kind {
		case columnar.String:
			return literal(decoded.Array().ValueStr(0))
		case columnar.Decimal:
			return fmt.Sprintf("toDecimal128('%de-%d', %[2]d)", arrow.GetValues[int64](decoded.Array().Data(), 1)[0], t.Scale)
		}
		return fmt.Sprint(arrow.GetValues[int64](decoded.Array().Data(), 1)[0])
	}
	var values []string
	for _, encoded := range b.Values {
		values = append(values, value(encoded))
	}
	if values != nil {
		conditions = append(conditions, column+" IN ("+strings.Join(values, ", ")+")")
	}
	if b.From != nil {
		conditions = append(conditions, column+" >= "+value(b.From))
	}
	if b.To != nil {
		conditions = append(conditions, column+" < "+value(b.To))
	}
	return conditions, err
}
