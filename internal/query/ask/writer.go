package ask

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Writer receives an answer.
type Writer interface {
	Begin(*columnar.Schema) error
	// Write borrows the batch.
	Write(*columnar.Batch) error
	// Flush shows the rows so far of a query that follows.
	Flush() error
	// Discard takes everything back, if it still can. Begin is then called again.
	Discard() bool
	// End completes the answer. It is not called after a failure.
	End() error
}

// How much of an answer waits in memory: at first, where Discard can reach it, and after that.
const (
	heldBytes  = 32 << 20
	chunkBytes = 4 << 20
)

// variantOf has the codec of each format that is not one itself.
var variantOf = map[string]string{"array": "json", "tsv": "csv"}

// File is an output that a Writer can empty again.
type File struct{ *os.File }

// NewWriter returns a Writer of json (one object per line), array (one JSON array), csv, tsv or parquet, as
// sinks write them, except that NaN and the infinities are text.
// logger gets a warning if CSV has a formula that is not escaped, and can be nil.
func NewWriter(w io.Writer, format string, escapeFormulas bool, logger *slog.Logger) Writer {
	return &encoded{to: w, format: format, escape: escapeFormulas, logger: logger}
}

type encoded struct {
	to     io.Writer
	format string
	escape bool
	logger *slog.Logger

	lines     codec.Encoder
	container codec.FileWriter
	held      bytes.Buffer
	rows      int64
	sent      bool
}

func (e *encoded) Begin(schema *columnar.Schema) (err error) {
	f, ok := codec.Lookup(cmp.Or(variantOf[e.format], e.format))
	if !ok {
		return fmt.Errorf("this program lacks the format %s", e.format)
	}
	config := question.Defaults(f.Fields)
	config.Values["formulas"] = spec.Value{Text: diagnosis.NoteFormulas}
	if e.escape {
		config.Values["formulas"] = spec.Value{Set: true, Text: "escape"}
	}
	if e.format == "tsv" {
		config.Values["delimiter"] = spec.Value{Set: true, Text: "\t"}
	}
	if f.NewFileWriter != nil {
		e.container, err = f.NewFileWriter(&e.held, schema, config)
		return err
	}
	newEncoder, err := f.Encoders(schema, config)
	if err == nil {
		e.lines, err = newEncoder(e.logger)
	}
	if text, ok := e.lines.(interface{ QuoteNonFinite() }); ok {
		text.QuoteNonFinite()
	}
	switch {
	case err != nil:
	case e.format == "array":
		e.held.WriteByte('[')
	case e.lines.Header() != nil:
		e.held.Write(e.lines.Header())
		e.held.WriteByte('\n')
	}
	return err
}

func (e *encoded) Write(b *columnar.Batch) error {
	if e.container != nil {
		var failed error
		err := e.container.Write(b, func(_ int32, err error) { failed = cmp.Or(failed, unwritable(err)) })
		return cmp.Or(err, failed, e.flushIfFull())
	}
	array := e.format == "array"
	for row := range b.Selected() {
		if e.rows++; array && e.rows > 1 {
			e.held.WriteByte(',')
		}
		line, err := e.lines.Encode(e.held.AvailableBuffer(), b, row)
		if err != nil {
			return unwritable(err)
		}
		e.held.Write(append(line, '\n'))
		if err := e.flushIfFull(); err != nil {
			return err
		}
	}
	return nil
}

func unwritable(cause error) error {
	return question.Errorf(question.BadRow, "a row cannot be written in this format: %v; filter it out, or convert the column with select", cause)
}

// Holds implements holder. It leaves room for a batch.
func (e *encoded) Holds(int) bool { return e.held.Len() < heldBytes/2 }

func (e *encoded) flushIfFull() error {
	_, isFile := e.to.(File)
	if size := e.held.Len(); size < chunkBytes || size < heldBytes && !e.sent && !isFile {
		return nil
	}
	return e.Flush()
}

func (e *encoded) Flush() error {
	n, err := e.held.WriteTo(e.to)
	e.sent = e.sent || n > 0
	return err
}

func (e *encoded) Discard() bool {
	if f, ok := e.to.(File); ok && e.sent {
		_, err := f.Seek(0, io.SeekStart)
		e.sent = err != nil || f.Truncate(0) != nil
	}
	if !e.sent {
		e.held.Reset()
		e.rows = 0
	}
	return !e.sent
}

func (e *encoded) End() error {
	if e.format == "array" {
		e.held.WriteString("]\n")
	}
	if e.container != nil {
		if err := e.container.Close(); err != nil {
			return err
		}
	}
	return e.Flush()
}
