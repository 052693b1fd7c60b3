package outbox

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/millrace/millrace/operators/columnar"
)

// The value of an outbox's record; docs/internals/epochs.md repeats it:
//
//	version (1)   recordVersion
//	flags (1)     hasDeletes
//	rows          uvarint, 1 to recordRows
//	deletes       with hasDeletes: a bit per row, least significant first
//	columns       each as columnar.Buffer.Encode writes it
//
// The log's batch has the checksum. The epoch's committed.Outbox has a hash of the columns.
const (
	recordVersion = 1
	hasDeletes    = 1 << 0

	// recordRows is the size of the engine's own batches.
	recordRows = 8192
	// recordBytes is where a record of several rows is divided: half of what topics take by default.
	recordBytes = 512 << 10
)

var errRecord = errors.New("not a record of an outbox")

// appendRecord encodes some rows of the columns. back is nil, or marks the deletes.
func appendRecord(dst []byte, cols []*columnar.Buffer, back []bool, rows []int32) []byte {
	flags := len(dst) + 1
	dst = binary.AppendUvarint(append(dst, recordVersion, 0), uint64(len(rows)))
	if back != nil {
		dst[flags] |= hasDeletes
		at := len(dst)
		dst = append(dst, make([]byte, (len(rows)+7)/8)...)
		for i, row := range rows {
			if back[row] {
				dst[at+i/8] |= 1 << (i % 8)
			}
		}
	}
	for _, c := range cols {
		dst = c.Encode(dst, rows)
	}
	return dst
}

// readHeader returns a record's number of rows, and what follows it.
func readHeader(value []byte) (rows int, rest []byte, err error) {
	if len(value) < 3 {
		return 0, nil, errRecord
	}
	if value[0] != recordVersion || value[1]&^hasDeletes != 0 {
		return 0, nil, fmt.Errorf("%w, or one of a later release: version %d, flags %#x", errRecord, value[0], value[1])
	}
	n, width := binary.Uvarint(value[2:])
	if width <= 0 || n < 1 || n > recordRows {
		return 0, nil, fmt.Errorf("%w: %d rows", errRecord, n)
	}
	return int(n), value[2+width:], nil
}

// decoder turns records into batches, and reuses their memory.
type decoder struct {
	batch columnar.Batch
	cols  []*columnar.Buffer
	back  []bool
}

func newDecoder(schema *columnar.Schema) *decoder {
	return &decoder{batch: columnar.Batch{Schema: schema}, cols: newBuffers(schema)}
}

func newBuffers(schema *columnar.Schema) (cols []*columnar.Buffer) {
	for _, c := range schema.Columns {
		cols = append(cols, columnar.NewBuffer(c.Type, 0))
	}
	return cols
}

// decode returns a batch that is valid until the next call.
func (d *decoder) decode(value []byte) (*columnar.Batch, error) {
	rows, rest, err := readHeader(value)
	if err != nil {
		return nil, err
	}
	b := &d.batch
	*b = columnar.Batch{Schema: b.Schema, Rows: rows, Cols: b.Cols[:0]}
	if value[1]&hasDeletes != 0 {
		if len(rest) < (rows+7)/8 {
			return nil, fmt.Errorf("%w: truncated", errRecord)
		}
		d.back = d.back[:0]
		for i := range rows {
			d.back = append(d.back, rest[i/8]>>(i%8)&1 != 0)
		}
		b.Back, rest = d.back, rest[(rows+7)/8:]
	}
	for _, c := range d.cols {
		c.Reset(c.Type)
		if rest, err = c.Decode(rest, rows); err != nil {
			return nil, fmt.Errorf("%w: %w", errRecord, err)
		}
		b.Cols = append(b.Cols, c.Array())
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%w: %d bytes follow its columns", errRecord, len(rest))
	}
	return b, nil
}
