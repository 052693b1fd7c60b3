package topic

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// headerProgram computes one header of the records that a sink writes.
type headerProgram struct {
	name    string
	program *expr.Program
}

// planHeaders compiles the option `headers` of a sink.
func planHeaders(entries []spec.Entry, schema *columnar.Schema) ([]headerProgram, error) {
	var programs []headerProgram
	var faults spec.Errors
	for _, e := range entries {
		p, err := expr.Compile(e.Value.Text, schema, expr.Options{Deterministic: true, Zone: e.Value.Zone})
		if fault := (*expr.Error)(nil); errors.As(err, &fault) {
			faults = append(faults, &spec.Error{Pos: e.Value.At(fault.From), Msg: fault.Msg, Hint: fault.Hint, Rule: fault.Rule})
		}
		programs = append(programs, headerProgram{e.Key, p})
	}
	if len(faults) > 0 {
		return nil, faults
	}
	return programs, nil
}

// headerEncoder computes record headers.
type headerEncoder struct {
	columns []headerColumn
	headers []client.Header // of the row, reused

	batch   *columnar.Batch             // the current one
	records *connector.ForwardedRecords // of batch; nil unless the sink forwards
}

type headerColumn struct {
	name   []byte
	typ    columnar.Type
	reads  []string // the expression's columns
	eval   *expr.Eval
	values arrow.Array // of the current batch
	faults *expr.RowErrors
	buf    []byte // reused
}

func newHeaderEncoder(programs []headerProgram) *headerEncoder {
	h := &headerEncoder{headers: make([]client.Header, 0, len(programs))}
	for _, p := range programs {
		h.columns = append(h.columns, headerColumn{name: []byte(p.name), typ: p.program.Type(), reads: p.program.Columns(), eval: p.program.New()})
	}
	return h
}

// begin computes the headers of a batch.
func (h *headerEncoder) begin(b *columnar.Batch, records *connector.ForwardedRecords) (err error) {
	h.batch, h.records = b, records
	for i := range h.columns {
		c := &h.columns[i]
		if c.values, c.faults, err = c.eval.Run(having(records, b, c.reads)); err != nil {
			return err
		}
	}
	return nil
}

// sets reports whether the sink computes the header of a name.
func (h *headerEncoder) sets(name []byte) bool {
	for i := range h.columns {
		if bytes.Equal(h.columns[i].name, name) {
			return true
		}
	}
	return false
}

// row returns a row's non-null headers. They are valid until the next call.
func (h *headerEncoder) row(row int32) ([]client.Header, error) {
	h.headers = h.headers[:0]
	for i := range h.columns {
		c := &h.columns[i]
		if lacks(h.records, h.batch, row, c.reads) {
			continue
		}
		if err := c.faults.Get(row); err != nil {
			return nil, fmt.Errorf("header %s: %w", c.name, err)
		}
		if c.values.IsNull(int(row)) {
			continue
		}
		var err error
		if c.buf, err = appendText(c.buf[:0], c.typ, c.values, row); err != nil {
			return nil, fmt.Errorf("header %s: %w", c.name, err)
		}
		h.headers = append(h.headers, client.Header{Key: c.name, Value: c.buf})
	}
	return h.headers, nil
}
