package queries

import (
	"encoding/binary"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// dataRowsBytes is how much of an answer is collected for one write.
const dataRowsBytes = 256 << 10

// dataRows is the ask.Writer of PostgreSQL's DataRow messages, so that the console only has to copy them:
//
//	'D' | length, itself included: 4 bytes | columns: 2 bytes | for each, its length or -1: 4 bytes | its value
type dataRows struct {
	statement *Statement
	plan      *ask.Plan
	file      *limitedFile
	zone      *time.Location
	buffer    []byte
}

// Begin implements ask.Writer.
func (d *dataRows) Begin(*columnar.Schema) (err error) {
	d.zone, err = calendar.Zone(d.plan.Zone())
	return err
}

// Write implements ask.Writer.
func (d *dataRows) Write(b *columnar.Batch) error {
	var appenders []pgtypes.Appender
	for i, c := range d.plan.Columns() {
		if err := checkRange(c, b.Cols[i], b); err != nil {
			return err
		}
		if d.statement.IsBinary(i) {
			appenders = append(appenders, c.Type.Binary(b.Cols[i], d.zone))
		} else {
			appenders = append(appenders, c.Type.Text(b.Cols[i], d.zone))
		}
	}
	for row := range b.Selected() {
		start := len(d.buffer)
		d.buffer = binary.BigEndian.AppendUint16(append(d.buffer, 'D', 0, 0, 0, 0), uint16(len(appenders)))
		for i, appendTo := range appenders {
			d.buffer = pgtypes.AppendValue(d.buffer, b.Cols[i], int(row), appendTo)
		}
		binary.BigEndian.PutUint32(d.buffer[start+1:], uint32(len(d.buffer)-start-1))
		if len(d.buffer) >= dataRowsBytes {
			if err := d.Flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkRange returns an error if a column's type cannot hold its value in a row of the batch.
func checkRange(c sql.Column, values arrow.Array, b *columnar.Batch) error {
	inRange := c.Type.InRange(values)
	if inRange == nil {
		return nil
	}
	wide := pgtypes.Type{Base: pgtypes.Bigint, Array: c.Type.Array}
	if c.Type.Base == pgtypes.Real {
		wide.Base = pgtypes.Double
	}
	for row := range b.Selected() {
		if !inRange(int(row)) {
			fault := question.Errorf(question.BadRow, "%s out of range in the column %.100q; cast it to %s", c.Type.Name, c.Name, wide)
			fault.Rule = OutOfRange
			return fault
		}
	}
	return nil
}

// Flush implements ask.Writer.
func (d *dataRows) Flush() error {
	_, err := d.file.Write(d.buffer)
	d.buffer = d.buffer[:0]
	return err
}

// Discard implements ask.Writer.
func (d *dataRows) Discard() bool {
	d.buffer = d.buffer[:0]
	return d.file.empty()
}

// End implements ask.Writer.
func (d *dataRows) End() error { return d.Flush() }
