package queries

import (
	"encoding/binary"
	"time"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/internal/pgtypes"
	"github.com/millrace/millrace/internal/query/ask"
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
