package avro

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

const (
	blockBytes = 256 << 10    // a block ends after this many bytes of rows
	maxRow     = maxBlock / 2 // so that every block can be read again
)

// fileWriter writes a container with a schema derived from the columns.
type fileWriter struct {
	*blockWriter
	encode registered.Encode
}

// blockWriter writes a container of encoded rows.
type blockWriter struct {
	out      io.Writer
	compress transform
	sync     []byte

	pending    []byte // what the next flush writes; at first the header
	rows       int
	block      []byte
	compressed []byte
}

func newFileWriter(out io.Writer, schema *columnar.Schema, cfg spec.Config) (codec.FileWriter, error) {
	if err := refuseSchemaOptions(cfg); err != nil {
		return nil, err
	}
	if err := checkNames(schema, cfg.Pos); err != nil {
		return nil, err
	}
	text, err := derive(schema, "Row")
	if err != nil {
		return nil, err
	}
	encode, planErr := (&writer{schema: schema}).Plan(&codec.Schema{Text: text})
	blocks, err := newBlockWriter(out, text, cfg.Values[compressionField.Name].Text)
	if err := errors.Join(planErr, err); err != nil {
		return nil, err
	}
	return &fileWriter{blocks, encode}, nil
}

// newBlockWriter takes the schema's text, and further keys and values of the header in turn.
func newBlockWriter(out io.Writer, text, compression string, meta ...string) (*blockWriter, error) {
	name, compress, err := compressor(compression)
	if err != nil {
		return nil, err
	}
	// The marker is usually random, but a delivery that is repeated must give the same bytes.
	hash := sha256.Sum256([]byte(text))
	header := appendLong([]byte(magic), 2+len(meta)/2)
	for _, s := range append([]string{schemaKey, text, codecKey, name}, meta...) {
		header = appendSized(header, []byte(s))
	}
	header = append(append(header, 0), hash[:syncSize]...)
	return &blockWriter{out: out, compress: compress, sync: hash[:syncSize], pending: header}, nil
}

// Write implements codec.FileWriter.
func (w *fileWriter) Write(b *columnar.Batch, rowError func(row int32, err error)) error {
	for row := range b.Selected() {
		block, err := w.encode(w.block, b, row)
		if err == nil && len(block)-len(w.block) > maxRow {
			err = fmt.Errorf("the row is larger than %d MiB", maxRow>>20)
		}
		if err != nil {
			rowError(row, err)
			continue
		}
		if err := w.grow(block); err != nil {
			return err
		}
	}
	return nil
}

// Close implements codec.FileWriter.
func (w *fileWriter) Close() error { return w.flush() }

// grow takes the block with one more row.
func (w *blockWriter) grow(block []byte) error {
	if w.block, w.rows = block, w.rows+1; len(w.block) >= blockBytes || w.rows == maxRows {
		return w.flush()
	}
	return nil
}

func (w *blockWriter) flush() (err error) {
	if w.rows > 0 {
		if w.compressed, err = w.compress(w.compressed, w.block); err != nil {
			return err
		}
		w.pending = append(appendSized(appendLong(w.pending, w.rows), w.compressed), w.sync...)
	}
	_, err = w.out.Write(w.pending)
	w.pending = w.pending[:0]
	w.block = w.block[:0]
	w.rows = 0
	return err
}
