package program

import (
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// intakeFormat is the format of the records in an intake.
const intakeFormat = "json"

// encoder turns values into the records of an intake. It belongs to one goroutine.
type encoder[T any] struct {
	writer *bind.Writer[T]
	batch  columnar.Batch
	json   codec.Encoder

	text    []byte
	records []connectors.IntakeRecord
}

func newEncoder[T any](row *bind.Row[T], schema *columnar.Schema) (*encoder[T], error) {
	format, _ := codec.Lookup(intakeFormat)
	json, err := format.NewEncoder(schema, spec.Config{})
	return &encoder[T]{writer: row.Writer(), batch: columnar.Batch{Schema: schema}, json: json}, err
}

func newDecoder(schema *columnar.Schema) (codec.Decoder, error) {
	format, _ := codec.Lookup(intakeFormat)
	return format.NewDecoder(schema, nil, spec.Config{})
}

// encode returns a record for each row, valid until the next call. That of an invalid row has a Fault.
func (e *encoder[T]) encode(rows []T) []connectors.IntakeRecord {
	e.writer.Reset()
	e.text, e.records = e.text[:0], e.records[:0]
	for i := range rows {
		e.records = append(e.records, connectors.IntakeRecord{Fault: e.writer.Append(&rows[i])})
		if e.records[i].Fault != nil {
			e.writer.AppendZero()
		}
	}
	e.batch.Cols, e.batch.Rows = e.writer.Arrays(), len(rows)
	for i := range e.records {
		r, begin := &e.records[i], len(e.text)
		if r.Fault == nil {
			e.text, r.Fault = e.json.Encode(e.text, &e.batch, int32(i))
		}
		if r.Fault != nil {
			e.text = fmt.Appendf(e.text, "%+v", rows[i])
		}
		r.Value = e.text[begin:]
	}
	return e.records
}

// Input turns values into rows of a schema that a pipeline file declares. It belongs to one goroutine.
type Input[T any] struct {
	*encoder[T]
	decoder codec.Decoder
}

// NewInput fails unless T has a field for each column. A T that is no struct stands for the only column.
func NewInput[T any](declared *columnar.Schema) (*Input[T], error) {
	row, err := bind.Of[T]()
	if err != nil {
		return nil, err
	}
	own := row.Schema()
	if row.Single() && len(declared.Columns) == 1 {
		column := declared.Columns[0]
		column.Type = own.Columns[0].Type
		if own, err = columnar.NewSchema(column); err != nil {
			return nil, err
		}
	}
	if err := checkFills(own, declared); err != nil {
		return nil, err
	}
	in := &Input[T]{}
	if in.encoder, err = newEncoder(row, own); err == nil {
		in.decoder, err = newDecoder(declared)
	}
	return in, err
}

// checkFills checks that the columns of a Go type can give a value to each declared one.
func checkFills(own, declared *columnar.Schema) error {
	for _, c := range declared.Columns {
		at := own.Index(c.Name)
		if at < 0 {
			return fmt.Errorf("no field is named like the column %q; the fields are %s", c.Name, own)
		}
		from, to := own.Columns[at].Type, c.Type.Kind
		widens := from.Kind == columnar.Int64 && to == columnar.Decimal ||
			(from.Kind == columnar.Int64 || from.Kind == columnar.Decimal) && to == columnar.Float64
		if from.Kind != to && !widens && to != columnar.JSON {
			return fmt.Errorf("column %q is %s, but its field is %s", c.Name, c.Type.Values(), from.Values())
		}
	}
	return nil
}

// Convert returns the rows as the records of an intake, and as what a source makes of those. Both are valid until the
// next call. It fails for the first row that would be an error row.
func (in *Input[T]) Convert(rows []T) ([]connectors.IntakeRecord, *columnar.Batch, error) {
	records := in.encode(rows)
	for i, r := range records {
		if r.Fault == nil {
			r.Fault = in.decoder.Decode(r.Value)
		}
		if r.Fault != nil {
			in.decoder.Flush()
			return nil, nil, fmt.Errorf("rows[%d]: %w", i, r.Fault)
		}
	}
	return records, in.decoder.Flush(), nil
}
