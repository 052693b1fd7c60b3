// Package tablerows turns a table's encoded rows and keys back into batches, and keeps copies of
// whole tables and lists of rows. Rows and keys are encoded by columnar.KeyEncoder.
package tablerows

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// BatchRows is the most rows in a batch that this package builds.
const BatchRows = 4096

// Builder collects changes of a table and emits them in batches.
type Builder struct {
	schema      *columnar.Schema
	emit        func(*columnar.Batch) error
	cols        []*columnar.Buffer
	key, others []*columnar.Buffer // the key columns of cols, and the other columns
	arrays      []arrow.Array
	retractions []bool
}

// NewBuilder returns a builder for a table whose key is the given columns. emit borrows the batch.
func NewBuilder(schema *columnar.Schema, key []int, emit func(*columnar.Batch) error) *Builder {
	b := &Builder{schema: schema, emit: emit, arrays: make([]arrow.Array, len(schema.Columns))}
	for i, c := range schema.Columns {
		b.cols = append(b.cols, columnar.NewBuffer(c.Type, 0))
		if !slices.Contains(key, i) {
			b.others = append(b.others, b.cols[i])
		}
	}
	for _, i := range key {
		b.key = append(b.key, b.cols[i])
	}
	return b
}

// Set adds a whole row.
func (b *Builder) Set(row []byte) error {
	if err := columnar.DecodeKey(row, b.cols); err != nil {
		return fmt.Errorf("decode a table row: %w", err)
	}
	return b.added(false)
}

// Delete adds the retraction of a key, with null in the other columns.
func (b *Builder) Delete(key []byte) error {
	if err := columnar.DecodeKey(key, b.key); err != nil {
		return fmt.Errorf("decode a table key: %w", err)
	}
	for _, c := range b.others {
		c.AppendNull()
	}
	return b.added(true)
}

func (b *Builder) added(retraction bool) error {
	if b.retractions = append(b.retractions, retraction); len(b.retractions) < BatchRows {
		return nil
	}
	return b.Flush()
}

// Flush emits the changes that are still waiting.
func (b *Builder) Flush() error {
	if len(b.retractions) == 0 {
		return nil
	}
	for i, c := range b.cols {
		b.arrays[i] = c.Array()
	}
	err := b.emit(&columnar.Batch{Schema: b.schema, Cols: b.arrays, Rows: len(b.retractions), Back: b.retractions})
	b.retractions = b.retractions[:0]
	for _, c := range b.cols {
		c.Reset(c.Type)
	}
	return err
}

// Encoder encodes columns of batches and reuses its memory. The zero value is ready.
type Encoder struct {
	columnar.Keys // the result, valid until the next call

	encoder columnar.KeyEncoder
	all     []int
}

// Columns encodes some columns of each selected row, and assigns the row to a state partition.
func (e *Encoder) Columns(b *columnar.Batch, cols []int, partitions int32) {
	e.encoder.Encode(b, cols, partitions, &e.Keys)
}

// Rows encodes each selected row, without the columns that were pruned.
func (e *Encoder) Rows(b *columnar.Batch) {
	e.all = e.all[:0]
	for i, c := range b.Cols {
		if c != nil {
			e.all = append(e.all, i)
		}
	}
	e.Columns(b, e.all, 1)
}
