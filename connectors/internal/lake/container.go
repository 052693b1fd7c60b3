package lake

import (
	"bytes"
	"errors"
	"io"
	"runtime"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/skipping"
	"github.com/millrace/millrace/operators/columnar"
)

// An error row has up to rawBytes of its record. A column that the pipeline does not read can be of any size, so
// the rows of one Read get only briefRawBytes once they have taken allRawBytes.
const (
	rawBytes      = 1 << 20
	briefRawBytes = 1 << 10
	allRawBytes   = 8 << 20
)

// container is the rows of a codec.Container.
type container struct {
	codec.FileReader
	maxRows int
	raws    *rawRows
}

func (s *source) openContainer(f codec.File, schema *columnar.Schema, want []string, from progress) (rows, error) {
	r, err := s.format.OpenFile(f, schema, want, s.in.Format.Config)
	if err != nil {
		return nil, err
	}
	err = r.SeekRow(from.row)
	skip, _ := connectors.Service[skipping.Decider](s.env)
	if groups, ok := r.(skipping.Reader); ok && skip != nil && err == nil {
		err = groups.SkipGroups(skip)
	}
	if parallel, ok := r.(interface{ ReadAhead(processors int) }); ok {
		parallel.ReadAhead(runtime.GOMAXPROCS(0) / max(s.Readers, 1))
	}
	return container{r, s.env.BatchRows(batchRows, 1), newRawRows(s.format, f)}, err
}

func (c container) read(until int64, most int, fail func(int64, []byte, error)) (*columnar.Batch, error) {
	if c.Row() >= until {
		return nil, io.EOF
	}
	size := 0
	b, err := c.Read(int(min(int64(min(c.maxRows, most)), until-c.Row())), func(row int64, err error) {
		raw := c.raws.get(row + 1)
		if size += len(raw); size > allRawBytes {
			raw = raw[:min(len(raw), briefRawBytes)]
		}
		fail(row+1, bytes.Clone(raw), err)
	})
	if err != nil {
		return nil, err
	}
	for i := range b.Pos.Offset {
		b.Pos.Offset[i]++
	}
	return b, nil
}

func (c container) at() progress { return progress{c.Row(), c.Row()} }

func (c container) count() int64 { return c.Row() }

func (c container) warning() string {
	if w, ok := c.FileReader.(codec.Warner); ok {
		return w.Warning()
	}
	return ""
}

// rawRows gives the rows of a container what a line is to a row of text: its values as the file has them, in JSON.
// It reads nothing until a row is asked for.
type rawRows struct {
	open   func() (codec.RowPrinter, error)
	number int64 // of the last row
	text   []byte
}

func newRawRows(format *codec.Format, f codec.File) *rawRows {
	return &rawRows{open: sync.OnceValues(func() (codec.RowPrinter, error) {
		if format.PrintFile == nil {
			return nil, errors.ErrUnsupported
		}
		return format.PrintFile(f)
	})}
}

// get returns a row by its number from 1, or nil if it is too damaged. It is valid until the next call.
func (r *rawRows) get(number int64) []byte {
	if number != r.number {
		printRow, err := r.open()
		if err == nil {
			r.text, err = printRow(r.text[:0], number-1)
		}
		r.number = number
		if err != nil {
			r.text = nil
		}
	}
	return r.text[:min(len(r.text), rawBytes)]
}
