package term

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/internal/text/style"
	"github.com/millrace/millrace/operators/spec"
)

// LogFormatFlag adds --log-format, whose value WantsJSONLogs has already read.
func LogFormatFlag(c *cobra.Command) {
	format := c.Flags().String("log-format", "text", "format of everything on standard error: text, or json for one object per line")
	OneOf(c, "log-format", format, "text", "json")
}

// WantsJSONLogs reads --log-format ahead of the other flags, so that an error in those is JSON too.
func WantsJSONLogs(args []string) bool {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	flags.SetOutput(io.Discard)
	format := flags.String("log-format", "", "")
	_ = flags.Parse(args) // the command reports errors
	return *format == "json"
}

// Notify prints a message at any verbosity. The event and attrs, which are slog's key-value pairs,
// appear only in JSON. Scripts rely on them; docs/reference/metrics.md lists them.
func (t *Terminal) Notify(event, text string, attrs ...any) {
	t.writeErr(t.message(slog.LevelInfo, event, text, attrs...))
}

// Warn is Notify for a warning.
func (t *Terminal) Warn(event, text string, attrs ...any) {
	t.writeErr(t.message(slog.LevelWarn, event, text, attrs...))
}

// PrintError prints err, or each diagnostic of an invalid pipeline and their count.
func (t *Terminal) PrintError(event string, err error, attrs ...any) {
	errs, ok := errors.AsType[spec.Errors](err)
	if !ok {
		t.writeErr(t.message(slog.LevelError, event, printableLines(t.Redact(err.Error())), attrs...))
		return
	}
	count := Plural(len(errs), "error", "errors")
	if !t.JSON {
		for _, e := range errs {
			PrintDiagnostic(t.Errors(), "error", e)
		}
		fmt.Fprintln(t.Errors(), count)
		return
	}
	for _, e := range errs {
		t.writeErr(t.message(slog.LevelError, "diagnostic", e.Message(),
			"file", e.Pos.File, "line", e.Pos.Line, "col", e.Pos.Col, "rule", e.Rule, "hint", e.Hint))
	}
	t.writeErr(t.message(slog.LevelError, event, count, attrs...))
}

// PrintDiagnostic prints an "error" or a "warning" about a pipeline file.
func PrintDiagnostic(w io.Writer, severity string, e *spec.Error) {
	position := e.Pos.String() + ":"
	head := []style.Span{style.Error(position)}
	if severity == "warning" {
		head = []style.Span{style.Warning("warning:"), {Text: " "}, style.Bold(position)}
	}
	rest := strings.TrimPrefix(e.Error(), position)
	text := strings.TrimSuffix(rest, "["+e.Rule+"]")
	_ = style.Fprint(w, head, text, style.Faint(rest[len(text):]), "\n")
}

// message formats one message for standard error.
func (t *Terminal) message(level slog.Level, event, text string, attrs ...any) []style.Span {
	if t.JSON {
		var line strings.Builder
		slog.New(slog.NewJSONHandler(&line, nil)).With("event", event).Log(context.Background(), level, text, attrs...)
		return []style.Span{{Text: line.String()}}
	}
	return append([]style.Span{markLevel(level, "millrace:")}, style.Links(" "+text+"\n")...)
}

func markLevel(level slog.Level, text string) style.Span {
	switch level {
	case slog.LevelError:
		return style.Error(text)
	case slog.LevelWarn:
		return style.Warning(text)
	}
	return style.Span{Text: text}
}

// Errors returns a writer for whole lines on standard error. With JSON logs each becomes a notice.
func (t *Terminal) Errors() io.Writer { return errorWriter{t} }

type errorWriter struct{ t *Terminal }

func (w errorWriter) Write(b []byte) (int, error) {
	return len(b), w.WriteSpans(style.Links(string(b)))
}

// WriteSpans implements style.Writer.
func (w errorWriter) WriteSpans(spans []style.Span) error {
	if !w.t.JSON {
		return w.t.writeErr(spans)
	}
	for line := range strings.Lines(style.Plain(spans)) {
		if line = strings.TrimSpace(line); line != "" {
			w.t.Notify("notice", strings.TrimPrefix(line, "millrace: "))
		}
	}
	return nil
}

// Logger returns a logger for standard error, at level Warn or, with --verbose, Info.
func (t *Terminal) Logger() *slog.Logger {
	if t.Verbose {
		return t.LoggerAt(slog.LevelInfo)
	}
	return t.LoggerAt(slog.LevelWarn)
}

// LoggerAt is Logger at a fixed level.
func (t *Terminal) LoggerAt(level slog.Level) *slog.Logger {
	options := &slog.HandlerOptions{Level: level, ReplaceAttr: t.logAttribute}
	if t.JSON {
		return slog.New(slog.NewJSONHandler(logWriter{t}, options))
	}
	return slog.New(slog.NewTextHandler(logWriter{t}, options))
}

// logAttribute redacts an attribute. In JSON it gives durations and ids the form that they have
// in text, rather than nanoseconds and arrays of bytes.
func (t *Terminal) logAttribute(_ []string, attr slog.Attr) slog.Attr {
	switch v := attr.Value.Any().(type) {
	case string, error:
		attr.Value = slog.StringValue(t.Redact(fmt.Sprint(v)))
	case slog.Level:
	case fmt.Stringer:
		if t.JSON && attr.Value.Kind() != slog.KindTime {
			attr.Value = slog.StringValue(t.Redact(fmt.Sprint(v)))
		}
	}
	return attr
}

// logWriter takes the lines of a slog handler, and colours their level.
type logWriter struct{ t *Terminal }

func (w logWriter) Write(line []byte) (int, error) {
	before, rest, _ := bytes.Cut(line, []byte(" level="))
	name, _, _ := bytes.Cut(rest, []byte(" "))
	var level slog.Level
	if !w.t.errColour || level.UnmarshalText(name) != nil {
		return len(line), w.t.writeErr([]style.Span{{Text: string(line)}})
	}
	return len(line), w.t.writeErr([]style.Span{
		style.Faint(string(before)), {Text: " level="}, markLevel(level, string(name)), {Text: string(rest[len(name):])},
	})
}

// Conceal sets the function that removes a pipeline's secrets from errors and log lines.
func (t *Terminal) Conceal(hide func(string) string) { t.secrets.Store(&hide) }

// Redact removes the values of the pipeline's environment variables from text.
func (t *Terminal) Redact(text string) string {
	if hide := t.secrets.Load(); hide != nil {
		return (*hide)(text)
	}
	return text
}
