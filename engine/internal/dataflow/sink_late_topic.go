package dataflow

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/ledger"
	"github.com/millrace/millrace/operators/columnar"
)

// LateKey is the key of a record in the topic of late rows, as text. It identifies the operator and the source's record.
// A row that has passed a keyed operator has no such record, and no key.
type LateKey [16]byte

// lateTopic writes the late rows of one operator and chain to the pipeline's topic for them, as error rows in JSON, in the
// open epoch's transaction. It is no node of the graph, so it has no part in what the pipeline records of its sinks.
type lateTopic struct {
	build  *Builder
	gate   *gate
	ledger *ledger.Stream // has the provisional rows that an older release wrote; can be nil

	out Writer           // nil before the first row
	had map[LateKey]bool // the rows that the topic had before a rewind
}

func (b *Builder) newLateTopic(n *dsl.Node, g *gate) *lateTopic {
	t := &lateTopic{build: b, gate: g}
	if b.env.Ledger != nil {
		t.ledger, _ = b.env.Ledger(n)
	}
	return t
}

// Push writes a batch of dsl.ErrorSchema.
func (t *lateTopic) Push(b *columnar.Batch) error {
	err := t.open()
	if err == nil {
		err = t.writeNew(b)
	}
	if err != nil {
		return fmt.Errorf("keep late rows in topic %s: %w", t.build.env.Plan.LateTopic(), err)
	}
	t.build.hasOutput.raise()
	return nil
}

// open waits until the topic can be written.
func (t *lateTopic) open() (err error) {
	if err := t.gate.pass(); err != nil || t.out != nil {
		return err
	}
	if t.had, err = t.build.env.OpenLateTopic(t.build.ctx); err == nil {
		t.out = t.build.env.NewWriter(t.build.ctx)
	}
	return err
}

// writeNew writes the rows that the topic lacks.
func (t *lateTopic) writeNew(b *columnar.Batch) (err error) {
	fresh := b
	if t.ledger != nil {
		if fresh, err = t.ledger.Filter(withoutRecords(b)); err != nil {
			return err
		}
	}
	if provisional := t.build.env.Provisional; provisional != nil && provisional() { // the next run decides again
		return nil
	}
	for _, row := range slices.Collect(fresh.Selected()) {
		key := lateKeyOf(b, row)
		if key != nil && t.had[LateKey(key)] {
			continue
		}
		var refused error
		record := lateRecord{t.build.env.Plan.LateTopic(), key}
		err := writeErrors(record, t.out, b.Select([]int32{row}), func(_ int32, err error) { refused = err }, func(_ *columnar.Batch, _ int32, err error) { refused = err })
		if err = cmp.Or(err, refused); err != nil {
			return err
		}
	}
	return nil
}

// lateKeyOf returns the LateKey of an error row, or nil. It leaves out the cause, which names a watermark that a second
// reading need not repeat. It covers the row's contents, since a file can be replaced.
func lateKeyOf(b *columnar.Batch, row int32) []byte {
	const cause, split, raw, decoded = 1, 3, 7, 8 // columns of dsl.ErrorSchema
	if b.Cols[split].IsNull(int(row)) {
		return nil
	}
	c := *b
	c.Cols = slices.Clone(b.Cols)
	c.Cols[cause] = nil
	if !b.Cols[raw].IsNull(int(row)) {
		c.Cols[decoded] = nil // an edit can change its columns
	}
	sum := sha256.Sum256(rowJSON(&c, row))
	return base64.RawURLEncoding.AppendEncode(nil, sum[:12])
}

// lateRecord is a connectors.LogSink that writes rows as JSON with one key.
type lateRecord struct {
	topic string
	key   []byte
}

func (r lateRecord) Write(b *columnar.Batch, out connectors.LogWriter, rowError func(int32, error)) error {
	for row := range b.Selected() {
		switch err := out.Append(r.topic, 0, time.Now().UnixMilli(), r.key, rowJSON(b, row)); {
		case errors.Is(err, connectors.ErrRecordRefused):
			rowError(row, err)
		case err != nil:
			return err
		}
	}
	return nil
}

func (lateRecord) Close() error { return nil }
