package avro

import "github.com/millrace/millrace/connectors/codec"

// printFile implements codec.Format.PrintFile.
func printFile(f codec.File) (codec.RowPrinter, error) {
	c, err := openContainer(f)
	if err != nil {
		return nil, err
	}
	r, p := &fileReader{file: c, next: c.first}, &printer{}
	return func(dst []byte, row int64) ([]byte, error) {
		if err := r.moveTo(row); err != nil {
			return dst, err
		}
		in := cursor{buf: r.rest}
		return p.value(dst, &in, c.root), in.err
	}, nil
}

// moveTo makes rest begin with a row. Unlike SeekRow, it continues from the current block if it can.
func (r *fileReader) moveTo(row int64) error {
	if row < r.row {
		r.row, r.next, r.left = 0, r.file.first, 0
	}
	for row >= r.row+r.left {
		r.row, r.left = r.row+r.left, 0
		b, err := r.file.blockAt(r.next)
		if err == nil && row < r.row+b.rows {
			err = r.load(b)
		} else if err == nil {
			r.row, r.next = r.row+b.rows, b.end()
		}
		if err != nil {
			return err
		}
	}
	for ; r.row < row; r.row, r.left = r.row+1, r.left-1 {
		r.skip()
	}
	return r.damaged
}
