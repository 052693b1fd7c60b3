// Package stdout implements the `stdout` sink, which prints rows once their epoch has committed.
package stdout

import (
	"context"
	_ "embed"
	"errors"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/text/style"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() { connectors.RegisterSink(naming.Builtin(verbSpec)) }

//go:embed sink.md
var sinkDoc string

// verbSpec declares the sink.
var verbSpec = &connectors.SinkSpec{
	Name:    "stdout",
	Summary: "Prints rows once their epoch has committed.",
	Doc:     sinkDoc,
	Formats: []string{"json", "csv", "lines"},
	Fields: []spec.Field{
		{Name: "prefix", Type: spec.String, Primary: true, Doc: "text before every line, to tell several sinks apart"},
	},
	Example: "shown: {from: totals, stdout: {}}",
	Plan:    plan,
}

func plan(in connectors.SinkInput) (*connectors.SinkPlan, error) {
	prefix := in.Config.Get("prefix").Text
	newPrinter := func(connectors.Env) (printer, error) { return newAligned(in.Schema, newOrder(in)), nil }
	if in.Format.Name != "" {
		f, ok := codec.Lookup(in.Format.Name)
		if !ok {
			return nil, spec.Errorf(in.Config.Pos, "unknown-format", "unknown format %q", in.Format.Name)
		}
		newEncoder, err := f.Encoders(in.Schema, in.Format.Config)
		if err != nil {
			return nil, err
		}
		newPrinter = func(env connectors.Env) (printer, error) {
			e, err := newEncoder(env.Logger)
			return &lines{encoder: e}, err
		}
	}
	return &connectors.SinkPlan{
		Guarantee: connectors.AtMostOnce,
		AfterCommit: func(env connectors.Env) (connectors.AfterCommitSink, error) {
			p, err := newPrinter(env)
			if err != nil {
				return nil, err
			}
			return &sink{printer: p, prefix: prefix, env: env}, nil
		},
	}, nil
}

// printer formats rows as lines.
type printer interface {
	// row buffers one row.
	row(b *columnar.Batch, row int32) error
	// take returns the buffered lines, with the indexes of a table's headings, and clears the buffer.
	take() (lines []string, headings []int)
	// drop discards them.
	drop()
}

// sink keeps the open epoch's lines and prints them when it has committed.
type sink struct {
	printer printer
	prefix  string
	env     connectors.Env
}

// Write implements connectors.AfterCommitSink.
func (s *sink) Write(b *columnar.Batch, rowError func(int32, error)) error {
	for row := range b.Selected() {
		if err := s.printer.row(b, row); err != nil {
			rowError(row, err)
		}
	}
	return nil
}

// Committed implements connectors.AfterCommitSink.
func (s *sink) Committed(context.Context) error {
	lines, headings := s.printer.take()
	if len(lines) == 0 {
		return nil
	}
	var spans []style.Span
	var b strings.Builder
	for i, line := range lines {
		b.WriteString(s.prefix)
		if len(headings) > 0 && headings[0] == i {
			spans, headings = append(spans, style.Span{Text: b.String()}, style.Bold(line)), headings[1:]
			b.Reset()
		} else {
			b.WriteString(line)
		}
		b.WriteByte('\n')
	}
	if err := style.Fprint(s.env.Stdout, spans, style.Span{Text: b.String()}); err != nil {
		return errors.Join(errors.New("standard output is closed"), err)
	}
	return nil
}

// Aborted implements connectors.AfterCommitSink.
func (s *sink) Aborted() { s.printer.drop() }

// Close implements connectors.AfterCommitSink.
func (s *sink) Close() error { return nil }

// lines prints rows through a codec.
type lines struct {
	encoder codec.Encoder
	headed  bool
	made    []string
	buf     []byte
}

func (l *lines) row(b *columnar.Batch, row int32) error {
	out, err := l.encoder.Encode(l.buf[:0], b, row)
	if err != nil {
		return err
	}
	l.buf = out
	l.made = append(l.made, string(out))
	return nil
}

func (l *lines) take() ([]string, []int) {
	made := l.made
	l.made = nil
	if h := l.encoder.Header(); h != nil && !l.headed && len(made) > 0 {
		l.headed = true
		made = append([]string{string(h)}, made...)
	}
	return made, nil
}

func (l *lines) drop() { l.made = nil }
