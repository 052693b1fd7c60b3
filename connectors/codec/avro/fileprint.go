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

// moveTo makes rest begin with a row.
func (r *fileReader) moveTo(row int64) error {
	if err := r.SeekRow(row); err != nil {
		return err
	}
	if err := r.advance(); err != nil {
		return err
	}
	return r.damaged
}
