package parquet

import (
	"io"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// printFile implements codec.Format.PrintFile. A column without a name reads the whole row.
func printFile(in codec.File) (codec.RowPrinter, error) {
	whole, err := columnar.NewSchema(columnar.Column{Type: columnar.Type{Kind: columnar.JSON}})
	if err != nil {
		return nil, err
	}
	r, err := newReader(in, whole, nil, spec.Config{})
	if err != nil {
		return nil, err
	}
	return r.(*reader).print, nil
}

func (r *reader) print(dst []byte, row int64) (_ []byte, err error) {
	defer recoverTo(&err)
	if err := r.moveTo(row); err != nil {
		return dst, err
	}
	dst = r.nested[0].assembler.(*jsonAssembler).append(dst, &nestedRow{})
	r.row, r.inGroup = r.row+1, r.inGroup+1
	r.passFinishedGroups()
	return dst, r.err()
}

// moveTo puts the cursors at a row. Unlike SeekRow, it continues within the current group if it can.
func (r *reader) moveTo(row int64) error {
	if gap := row - r.row; r.entered && r.err() == nil && gap >= 0 && r.inGroup+gap < r.fetcher.groups[r.group].Rows {
		for _, c := range r.cursors {
			c.skipRows(gap)
		}
		r.row, r.inGroup = row, r.inGroup+gap
		return nil
	}
	if err := r.SeekRow(row); err != nil {
		return err
	}
	if r.group == len(r.fetcher.groups) {
		return io.EOF
	}
	return r.enter()
}
