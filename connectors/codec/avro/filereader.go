package avro

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// batchBytes ends a batch of large rows.
const batchBytes = 4 << 20

// fileReader reads the rows of a container.
//
// A row that does not suit the columns fails alone. Where a block's data is damaged, the ends of its rows
// are unknown, so all its remaining rows fail. Damage between the blocks ends the reading.
type fileReader struct {
	file    *container
	decoder *decoder
	steps   []step
	pos     columnar.Positions
	warning string

	row     int64  // the next one
	next    int64  // the offset of the next block
	left    int64  // rows in the current block
	rest    []byte // their data
	damaged error  // why they all fail
	memory  []byte // of rest
}

func openFile(f codec.File, schema *columnar.Schema, want []string, cfg spec.Config) (codec.FileReader, error) {
	if err := errors.Join(refuseSchemaOptions(cfg), refuseCompression(cfg)); err != nil {
		return nil, err
	}
	c, err := openContainer(f)
	if err != nil {
		return nil, err
	}
	r := &fileReader{file: c, decoder: newDecoder(schema, want, cfg), next: c.first}
	to := target{schema: schema, cols: r.decoder.Cols}
	var faults map[string]string
	if r.steps, faults, err = compile(to, c.root, versions{}); err != nil {
		return nil, err
	}
	if r.warning, err = judge(to, faults); err != nil {
		return nil, err
	}
	return r, nil
}

// judge returns a warning about the columns that a file lacks, or an error if one would fail every row.
func judge(to target, faults map[string]string) (warning string, _ error) {
	var absent []string
	for _, name := range slices.Sorted(maps.Keys(faults)) {
		switch i := to.schema.Index(name); {
		case faults[name] != registered.NoField:
			return "", &codec.SetupError{Problem: fmt.Sprintf("the file's field %s %s", name, faults[name]), Fix: "declare a type that holds it"}
		case i >= 0 && !to.schema.Columns[i].Type.Nullable:
			return "", &codec.SetupError{Problem: "the file has no field " + name, Fix: fmt.Sprintf("correct the name, or declare it %s|null", to.schema.Columns[i].Type)}
		}
		absent = append(absent, name)
	}
	if absent == nil {
		return "", nil
	}
	return "a file lacks columns, which are null in its rows: " + strings.Join(absent, ", "), nil
}

func refuseSchemaOptions(cfg spec.Config) error {
	for _, name := range []string{"subject", "version", "file"} {
		if v := cfg.Values[name]; v.Set {
			return spec.Errorf(v.Pos, "format", "%s applies only to messages; an Avro container file holds its own schema", name)
		}
	}
	return nil
}

// SeekRow implements codec.FileReader. A container has no index, so it visits the front of each block.
// It continues from the current row if it can.
func (r *fileReader) SeekRow(row int64) error {
	if row < r.row {
		r.row = 0
		r.next = r.file.first
		r.left = 0
	} else if row >= r.row+r.left {
		r.row, r.left = r.row+r.left, 0
	}
	for r.left == 0 && r.row < row {
		b, err := r.file.blockAt(r.next)
		switch {
		case err == io.EOF:
			return fmt.Errorf("the file has %d rows, so it has no row %d", r.row, row)
		case err != nil:
			return err
		case r.row+b.rows <= row:
			r.row, r.next = r.row+b.rows, b.end()
			continue
		}
		if err := r.load(b); err != nil {
			return err
		}
	}
	for ; r.row < row; r.row, r.left = r.row+1, r.left-1 {
		r.skip()
	}
	return nil
}

// Read implements codec.FileReader. A batch ends with its block if the next one cannot be read.
func (r *fileReader) Read(limit int, rowError func(row int64, err error)) (*columnar.Batch, error) {
	r.pos.Offset = r.pos.Offset[:0]
	for first, size := r.row, 0; r.row-first < int64(limit) && size < batchBytes; r.row, r.left = r.row+1, r.left-1 {
		if err := r.advance(); err != nil && r.row == first {
			return nil, err
		} else if err != nil {
			break // the next call meets the error again
		}
		before := len(r.rest)
		if err := r.decode(); err != nil {
			rowError(r.row, err)
		} else {
			r.pos.Offset = append(r.pos.Offset, r.row)
		}
		size += before - len(r.rest) + r.decoder.in.units
	}
	b := r.decoder.Flush()
	b.Pos = &r.pos
	return b, nil
}

// advance moves to a block that has rows left.
func (r *fileReader) advance() error {
	for r.left == 0 {
		b, err := r.file.blockAt(r.next)
		if err == nil {
			err = r.load(b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *fileReader) load(b block) error {
	data, err := r.file.data(b)
	if err != nil {
		return err
	}
	if r.memory, r.damaged = r.file.decompress(r.memory, data); r.damaged != nil {
		r.damaged = fmt.Errorf("the row's block cannot be decompressed: %w", r.damaged)
	}
	r.rest = r.memory
	r.left = b.rows
	r.next = b.end()
	return nil
}

// decode appends the next row of the block, or passes over it and returns its error.
func (r *fileReader) decode() error {
	if r.damaged != nil {
		return r.damaged
	}
	d := r.decoder
	d.Begin()
	d.in = cursor{buf: r.rest}
	err := d.run(r.steps)
	if extra := len(r.rest) - d.in.p; err == nil && r.left == 1 && extra > 0 {
		err = fmt.Errorf("the block is damaged: %d bytes follow its last row", extra)
	}
	if d.End(err) != nil {
		r.skip()
		return err
	}
	r.rest = r.rest[d.in.p:]
	return nil
}

func (r *fileReader) skip() {
	if r.damaged != nil {
		return
	}
	in := cursor{buf: r.rest}
	in.skip(r.file.root)
	if in.err != nil {
		r.damaged = fmt.Errorf("the row's block is damaged from row %d on: %w", r.row, in.err)
	}
	r.rest = r.rest[in.p:]
}

// Warning implements codec.Warner.
func (r *fileReader) Warning() string { return cmp.Or(r.decoder.Warning(), r.warning) }

// Row implements codec.FileReader.
func (r *fileReader) Row() int64 { return r.row }

// Close implements codec.FileReader.
func (r *fileReader) Close() error { return nil }
