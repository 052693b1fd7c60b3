package querycmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cli/internal/memory"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/glob"
	"github.com/millrace/millrace/internal/text/style"
)

var formats = []string{"text", "csv", "json", "parquet"}

var extensions = map[string]string{".txt": "text", ".csv": "csv", ".tsv": "tsv", ".json": "json", ".jsonl": "json", ".ndjson": "json", ".parquet": "parquet"}

func (cmd *command) chooseFormat() error {
	if cmd.out == "-" {
		cmd.out = ""
	}
	named := extensions[strings.ToLower(filepath.Ext(cmd.out))]
	switch {
	case cmd.asPipeline && (cmd.format != "" || cmd.env.Follow):
		return term.Usagef("--as-pipeline prints a pipeline file, so it takes no --output or --follow")
	case cmd.format != "" && !slices.Contains(formats, cmd.format):
		return term.Usagef("--output %q: use %s", cmd.format, strings.Join(formats, ", "))
	case cmd.format == "parquet" && cmd.out == "" && cmd.term.OutIsTerminal():
		return term.Usagef("a terminal cannot show Parquet; add --out FILE")
	case cmd.format != "", cmd.asPipeline:
	case named != "":
		cmd.format = named
	case cmd.out != "":
		return term.Usagef("--out %s: end the name in .csv, .tsv, .json, .parquet or .txt, or choose a format with -o", cmd.out)
	case cmd.term.OutIsTerminal():
		cmd.format = "text"
	default:
		cmd.format = "json"
	}
	return nil
}

// checkOut refuses to overwrite a source.
func (cmd *command) checkOut(source string) error {
	if cmd.out != "" && !cmd.topic && reads(source, cmd.out) {
		return term.Usagef("--out %s is also the query's input; choose another file", cmd.out)
	}
	return nil
}

// reads reports whether a file or pattern covers a path.
func reads(source, path string) bool {
	in, errIn := os.Stat(source)
	out, errOut := os.Stat(path)
	if glob.HasWildcard(source) && strings.HasSuffix(source, "/") { // Abs drops the slash
		source += "**"
	}
	source, _ = filepath.Abs(source)
	path, _ = filepath.Abs(path)
	return glob.Covers(source, path) || errIn == nil && errOut == nil && os.SameFile(in, out)
}

func (cmd *command) answer(ctx context.Context, plan *ask.Plan) error {
	if cmd.asPipeline {
		text, err := plan.Pipeline()
		if err != nil {
			return err
		}
		return cmd.withOutput(func(w io.Writer) error {
			_, err := io.WriteString(w, text)
			return err
		})
	}
	defer memory.LimitHeap(plan.Graph().Options.StateMemory)()
	zone, err := calendar.Zone(plan.Zone())
	if err != nil {
		return err
	}
	var summary ask.Summary
	err = cmd.withOutput(func(w io.Writer) (err error) {
		summary, err = plan.Run(ctx, cmd.writer(w, zone))
		return err
	})
	cmd.term.Clear()
	if err != nil {
		return err
	}
	if !cmd.env.Follow {
		for _, note := range summary.Notes {
			cmd.note(note)
		}
	}
	if summary.DatesDiffer && cmd.format != "text" && cmd.format != "parquet" {
		cmd.note("the times are in UTC, where the windows of " + plan.Zone() + " begin on the day before; -o text shows local times")
	}
	if cmd.q.Limit == "0" {
		return style.Fprint(cmd.term.Errors(), "columns: ", term.Printable(plan.Schema().String()), "\n")
	}
	return style.Fprint(cmd.term.Errors(), style.Faint(term.Quantity(summary.Rows, "row")+", of "+term.Thousands(summary.Read)+" read"), "\n")
}

func (cmd *command) writer(w io.Writer, zone *time.Location) ask.Writer {
	switch {
	case cmd.format != "text":
		return ask.NewWriter(w, cmd.format, false, ask.Warnings(cmd.note))
	case cmd.out == "" && cmd.term.OutHeight() > 0:
		return &screen{aligned{to: w, zone: zone}, cmd.term}
	}
	return &aligned{to: w, zone: zone}
}

// withOutput calls write with standard output or --out. A file appears only once it is complete, unless the query follows.
func (cmd *command) withOutput(write func(io.Writer) error) error {
	if cmd.out == "" {
		return write(cmd.term)
	}
	path, mode := filepath.Join(filepath.Dir(cmd.out), ".millrace-"+rand.Text()), fs.FileMode(0o666)
	info, err := os.Lstat(cmd.out)
	if err == nil {
		mode = info.Mode().Perm()
	}
	if cmd.env.Follow || err == nil && !info.Mode().IsRegular() {
		path = cmd.out
	} else {
		defer os.Remove(path)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return fmt.Errorf("--out %s: %w", cmd.out, errors.Unwrap(err))
	}
	if path == cmd.out {
		return cmp.Or(write(f), f.Close())
	}
	if err := cmp.Or(write(ask.File{File: f}), f.Close()); err != nil {
		return err
	}
	return os.Rename(path, cmd.out)
}
