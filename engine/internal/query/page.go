package query

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// The limits of an answer.
const (
	maxKeyRows  = 10_000   // rows of one key: the most that `top` keeps
	maxKeyBytes = 32 << 20 // bytes of one key: twice the largest value in state
	pageBytes   = 4 << 20  // a page ends with the key that exceeds this
	pageKeys    = 16_384   // keys read for one page, however few of their rows pass a filter
	listedKeys  = 128      // keys requested from an operator in one call
)

// errKeyFull stops an operator that has more rows for a key than an answer holds.
var errKeyFull = errors.New("the key has too many rows")

// page collects the rows of one answer.
type page struct {
	rows      []json.RawMessage
	bytes     int
	keys      int // the number of keys read so far
	truncated bool

	limit  int      // the most rows of a scan
	at     position // where a scan continues
	gauges *gauges  // if not nil, it encodes the rows instead of JSON
}

func (p *page) full() bool {
	return len(p.rows) >= p.limit || p.bytes >= pageBytes || p.keys >= pageKeys
}

// taskRead is the part of a request that runs in one task. It passes rows from the operator's state through the table's
// steps into a page.
type taskRead struct {
	*page
	table  *table
	hide   func(string) string
	reader operators.KeyReader
	out    operators.Output // the input of the first step
	steps  []operators.Operator

	encoder           codec.Encoder
	schema            *columnar.Schema // the columns that are shown
	keyRows, keyBytes int              // the size of the current key's rows so far
}

// open prepares the read. The caller must call close, also after an error.
func (r *taskRead) open(op operators.Operator) error {
	t := r.table
	switch t.input {
	case ownRows:
		r.reader = op.(operators.KeyReader)
	case shownState, storedState:
		r.reader = op.(operator.StateHolder).StateReader(t.input == storedState)
	default:
		r.reader = op.(operator.TableHolder).HeldTable(t.input)
	}
	r.out = output{push: r.add}
	for i := len(t.steps) - 1; i >= 0; i-- {
		n := t.steps[i].From
		step, err := n.Op.New()
		if err == nil {
			err = step.Open(&operators.Context{Name: n.Name})
		}
		if err != nil {
			return fmt.Errorf("open operator %s: %w", n.Name, err)
		}
		r.steps = append(r.steps, step)
		next := operators.Output(output{port: t.steps[i].Port, push: r.out.Emit})
		r.out = output{push: func(b *columnar.Batch) error { return step.Process(0, b, next) }}
	}
	columns := make([]columnar.Column, len(t.shown))
	for i, c := range t.shown {
		columns[i] = t.schema.Columns[c]
	}
	var err error
	if r.schema, err = columnar.NewSchema(columns...); err != nil {
		return err
	}
	if r.gauges != nil {
		r.encoder = r.gauges
		return nil
	}
	format, _ := codec.Lookup("json")
	r.encoder, err = format.NewEncoder(r.schema, spec.Config{})
	return err
}

func (r *taskRead) close() error {
	var errs []error
	for _, step := range r.steps {
		errs = append(errs, step.Close())
	}
	return errors.Join(errs...)
}

// key adds the rows of one key.
func (r *taskRead) key(partition int32, key []byte) error {
	r.keys++
	r.keyRows = 0
	r.keyBytes = 0
	err := r.reader.ReadKey(partition, key, r.out)
	if errors.Is(err, errKeyFull) {
		r.truncated = true
		return nil
	}
	return err
}

// scan adds keys until the page is full, the state partition numbered end is reached or the deadline has passed. It
// always makes progress.
func (r *taskRead) scan(end int32, deadline time.Time) error {
	for r.at.partition < end {
		partition := r.at.partition
		want := min(listedKeys, r.limit)
		start := time.Now()
		keys, err := r.reader.ListKeys(partition, r.at.from, want)
		if err != nil {
			return err
		}
		grace := time.Since(start) // keys that were slow to list should not have to be listed again
		for i, key := range keys {
			if err := r.key(partition, key); err != nil {
				return err
			}
			r.at = after(partition, key)
			if i < len(keys)-1 && (r.full() || time.Since(deadline) > 2*grace) {
				return nil
			}
		}
		if len(keys) < want {
			r.at = position{partition: partition + 1}
		}
		if r.full() || time.Now().After(deadline) {
			return nil
		}
	}
	return nil
}

// add renders rows. It skips the rows that JSON cannot express, as a sink would.
func (r *taskRead) add(b *columnar.Batch) error {
	shown := &columnar.Batch{Schema: r.schema, Rows: b.Rows, Sel: b.Sel}
	for _, c := range r.table.shown {
		col := b.Cols[c]
		if column := r.table.schema.Columns[c]; column.Type.Kind == columnar.String && !r.table.stored[column.Name] {
			col = r.hidden(col.(*array.String), column.Type)
		}
		shown.Cols = append(shown.Cols, col)
	}
	for i := range shown.Selected() {
		row, err := r.encoder.Encode(nil, shown, i)
		if err != nil {
			continue
		}
		if r.keyRows == maxKeyRows || r.keyBytes >= maxKeyBytes {
			return errKeyFull
		}
		r.rows, r.bytes = append(r.rows, row), r.bytes+len(row)
		r.keyRows, r.keyBytes = r.keyRows+1, r.keyBytes+len(row)
	}
	return nil
}

// hidden returns text that a step has computed, with the values of environment variables hidden. A caller is authorized
// to read the changelog, which does not hold those values.
func (r *taskRead) hidden(text *array.String, t columnar.Type) arrow.Array {
	col := columnar.NewBuffer(t, text.Len())
	for i := range text.Len() {
		if text.IsNull(i) {
			col.AppendNull()
		} else {
			col.AppendString(r.hide(text.Value(i)))
		}
	}
	return col.Array()
}

// output passes on the rows of one port. Rows that fail are in no table, and the pipeline reports them itself.
type output struct {
	port string
	push func(*columnar.Batch) error
}

func (o output) Emit(b *columnar.Batch) error { return o.EmitTo("", b) }

func (o output) EmitTo(port string, b *columnar.Batch) error {
	if port != o.port || b.Len() == 0 {
		return nil
	}
	return o.push(b)
}

func (output) RowError(*columnar.Batch, int32, error) {}
