package workercmd

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// printer prints rows as they arrive, since a table need not fit in memory.
type printer interface {
	add(rows []json.RawMessage) error
	finish(summary) error
}

// summary describes all pages that were read.
type summary struct {
	rows              int
	firstEpoch, epoch uint64
	truncated         bool
}

// jsonPrinter prints one object like the API's, with a row per line. After a failure the object stays
// open, so that no parser takes a part of the table for the whole.
type jsonPrinter struct {
	out   io.Writer
	begun bool
}

const jsonHead = "{\n  \"rows\": ["

func (p *jsonPrinter) add(rows []json.RawMessage) error {
	var text []byte
	for _, row := range rows {
		if p.begun {
			text = append(text, ',')
		} else {
			text, p.begun = append(text, jsonHead...), true
		}
		text = append(append(text, "\n    "...), row...)
	}
	_, err := p.out.Write(text)
	return err
}

func (p *jsonPrinter) finish(s summary) error {
	before := jsonHead
	if p.begun {
		before = "\n  "
	}
	_, err := fmt.Fprintf(p.out, "%s],\n  \"first_epoch\": %d,\n  \"epoch\": %d,\n  \"truncated\": %t\n}\n", before, s.firstEpoch, s.epoch, s.truncated)
	return err
}

// alignedRows is how many rows share their columns' widths, and a header.
const alignedRows = 10_000

// textPrinter prints aligned columns, and the summary on standard error.
type textPrinter struct {
	term    *term.Terminal
	columns []pipeview.Column
	pending [][]string
}

func (p *textPrinter) add(rows []json.RawMessage) error {
	for _, row := range rows {
		var values map[string]json.RawMessage
		if err := json.Unmarshal(row, &values); err != nil {
			return fmt.Errorf("the console sent an invalid row: %w", err)
		}
		p.addColumns(values)
		cells := make([]string, len(p.columns))
		for i, c := range p.columns {
			cells[i] = cell(values[c.Name])
		}
		p.pending = append(p.pending, cells)
	}
	if len(p.pending) >= alignedRows {
		return p.flush()
	}
	return nil
}

// addColumns adds the columns that were not announced: the rows' owner may run another version than the worker
// that was asked first.
func (p *textPrinter) addColumns(row map[string]json.RawMessage) {
	for _, name := range slices.Sorted(maps.Keys(row)) {
		if !slices.ContainsFunc(p.columns, func(c pipeview.Column) bool { return c.Name == name }) {
			p.columns = append(p.columns, pipeview.Column{Name: name})
			for i := range p.pending {
				p.pending[i] = append(p.pending[i], cell(nil))
			}
		}
	}
}

func (p *textPrinter) finish(s summary) error {
	if err := p.flush(); err != nil {
		return err
	}
	epochs := fmt.Sprintf("epoch %d", s.epoch)
	if s.firstEpoch != s.epoch {
		epochs = fmt.Sprintf("epochs %d to %d", s.firstEpoch, s.epoch)
	}
	if s.truncated {
		p.term.Warn("notice", "rows are missing, because a key has more than an answer holds; read them from a sink")
	}
	_, err := fmt.Fprintf(p.term.Errors(), "%s at %s\n", term.Quantity(int64(s.rows), "row"), epochs)
	return err
}

func (p *textPrinter) flush() error {
	if len(p.pending) == 0 {
		return nil
	}
	header := make([]string, len(p.columns))
	for i, c := range p.columns {
		header[i] = c.Name
	}
	rows := append([][]string{header}, p.pending...)
	p.pending = nil
	return term.PrintTable(p.term, rows)
}

// cell returns a value as JSON, but a string without quotes unless it could pass for null or nothing.
func cell(value json.RawMessage) string {
	var text string
	switch {
	case value == nil:
		return "null"
	case json.Unmarshal(value, &text) == nil && text != "" && text != "null":
		return text
	}
	return string(value)
}
