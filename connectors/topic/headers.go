package topic

import (
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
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
}

type headerColumn struct {
	name   []byte
	typ    columnar.Type
	eval   *expr.Eval
	values arrow.Array // of the current batch
	faults *expr.RowErrors
	buf    []byte // reused
}

func newHeaderEncoder(programs []headerProgram) *headerEncoder {
	h := &headerEncoder{headers: make([]client.Header, 0, len(programs)+1)} // with room for that of a provisional row
	for _, p := range programs {
		h.columns = append(h.columns, headerColumn{name: []byte(p.name), typ: p.program.Type(), eval: p.program.New()})
	}
	return h
}

// begin computes the headers of a batch.
func (h *headerEncoder) begin(b *columnar.Batch) (err error) {
	for i := range h.columns {
		c := &h.columns[i]
		if c.values, c.faults, err = c.eval.Run(b); err != nil {
			return err
		}
	}
	return nil
}

// row returns a row's non-null headers. They are valid until the next call.
func (h *headerEncoder) row(row int32) ([]client.Header, error) {
	h.headers = h.headers[:0]
	for i := range h.columns {
		c := &h.columns[i]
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
