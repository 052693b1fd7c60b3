package pipecmd

import (
	"fmt"
	"io"
	"time"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/run/pipeview"
	"github.com/millrace/millrace/internal/text/style"
)

// progressEvery is how often the progress line changes.
const progressEvery = 200 * time.Millisecond

func showProgress(t *term.Terminal, p *engine.Pipeline, began time.Time, quiet bool) (stop func()) {
	if quiet || !t.Live {
		return func() {}
	}
	last, at := int64(0), began
	stopDrawing := every(progressEvery, func() {
		s, now := p.Stats(), time.Now()
		in := pipeview.RowsRead(s)
		t.Progress(progressLine(s, in, float64(in-last)/now.Sub(at).Seconds()))
		last, at = in, now
	})
	return func() { stopDrawing(); t.Clear() }
}

func progressLine(s engine.Stats, in int64, rate float64) string {
	if s.ToRestore > 0 {
		return fmt.Sprintf("  restoring state: %d %% of about %s", 100*s.Restored/s.ToRestore, term.Quantity(s.ToRestore, "changelog record"))
	}
	if s.Reread > 0 {
		return fmt.Sprintf("  rebuilding state: %s read again", term.Quantity(s.Reread, "row"))
	}
	line := fmt.Sprintf("  %s in, %s out, %s rows/s, epoch %d", term.Quantity(in, "row"), term.Thousands(s.RowsOut), term.Thousands(int64(rate)), s.Epoch)
	if s.HasTime {
		line += ", event time " + s.Watermark.Format(time.RFC3339)
	}
	for _, n := range s.Nodes {
		if r := n.Remote; r.SnapshotTotal > 0 {
			line += fmt.Sprintf(", snapshot of %s %d %%", n.Name, 100*r.SnapshotRows/r.SnapshotTotal)
		}
		if n.Remote.Outage != "" {
			line += ", " + n.Name + " unavailable"
		}
	}
	if len(s.Suspended) > 0 {
		line += ", " + term.Plural(len(s.Suspended), "table", "tables") + " suspended"
	}
	if s.Late > 0 {
		line += fmt.Sprintf(", %s late", term.Thousands(s.Late))
	}
	if s.Errors > 0 {
		line += ", " + term.Quantity(s.Errors, "error")
	}
	return line
}

func printSummary(t *term.Terminal, g *dsl.Graph, s engine.Stats, took time.Duration, why []string, oneOfMany bool) {
	if t.JSON {
		logSummary(t, g, s, took, why)
		return
	}
	var text spanBuffer // so that no other pipeline's lines come between
	writeSummary(&text, g, s, took, why)
	if oneOfMany {
		text = labelLines(style.Faint(g.Name+" | "), text)
	}
	_ = style.Fprint(t.Errors(), []style.Span(text))
}

// spanBuffer collects styled text.
type spanBuffer []style.Span

func (b *spanBuffer) Write(text []byte) (int, error) {
	return len(text), b.WriteSpans(style.Links(string(text)))
}

// WriteSpans implements style.Writer.
func (b *spanBuffer) WriteSpans(spans []style.Span) error {
	*b = append(*b, spans...)
	return nil
}

func writeSummary(w io.Writer, g *dsl.Graph, s engine.Stats, took time.Duration, why []string) {
	rows := [][]string{{"", "ROWS IN", "OUT", "LATE", "ERRORS"}}
	for _, n := range s.Nodes {
		out := term.Thousands(n.Out)
		if n.Kind == dsl.Sink {
			out = "-"
		}
		rows = append(rows, []string{n.Kind.String() + " " + n.Name, term.Thousands(n.In), out, term.Thousands(n.Late), term.Thousands(n.Errors)})
	}
	fmt.Fprintln(w)
	_ = term.PrintTable(w, rows)
	in := term.Quantity(s.RowsIn, "row") + " in"
	if read := pipeview.RowsRead(s); read > s.RowsIn {
		in = fmt.Sprintf("%s in (%s committed)", term.Quantity(read, "row"), term.Thousands(s.RowsIn))
	}
	fmt.Fprintf(w, "\n%s: %s, %s out, %s late, %s in %s (%s rows/s), %s\n",
		g.Name, in, term.Thousands(s.RowsOut), term.Thousands(s.Late), term.Quantity(s.Errors, "error"),
		took.Round(time.Millisecond), term.Thousands(int64(float64(s.RowsIn)/took.Seconds())), term.Plural(int(s.Commits), "epoch", "epochs"))
	for _, n := range s.Nodes {
		if n.LastError != "" {
			at := n.Name
			if n.LastErrorPosition != "" {
				at += ", row " + n.LastErrorPosition
			}
			fmt.Fprintf(w, "last error at %s: %s\n", at, g.Hide(n.LastError))
		}
		if n.TooOld > 0 {
			fmt.Fprintf(w, "sink %s skipped %s older than max_age\n", n.Name, term.Quantity(n.TooOld, "row"))
		}
		if n.Outdated > 0 {
			fmt.Fprintf(w, "sink %s holds %s that an earlier release wrote for open windows, now outdated\n", n.Name, term.Quantity(n.Outdated, "row"))
		}
	}
	for _, l := range s.Losses { // a warning has given the reason
		if l.Kind != "late" && l.Kind != "failed" && l.Rows > 0 {
			fmt.Fprintf(w, "%s %s lost %s (%s)\n", l.NodeKind, l.Node, term.Quantity(l.Rows, "row"), l.Kind)
		}
	}
	for _, t := range s.Suspended { // likewise
		fmt.Fprintf(w, "%s %s has suspended table %s\n", t.NodeKind, t.Node, t.Table)
	}
	for _, reason := range why {
		fmt.Fprintln(w, reason)
	}
	for _, n := range s.Nodes { // last, where it is seen
		if n.HeldBack > 0 {
			fmt.Fprintf(w, "sink %s lacks %s that later input can still change, such as the last window; for all rows now, write a table or run without --data and --brokers\n",
				n.Name, term.Quantity(n.HeldBack, "open row"))
		}
	}
}

// nodeSummary is one row of the summary in JSON logs.
type nodeSummary struct {
	Name              string `json:"name"`
	Kind              string `json:"kind"`
	RowsIn            int64  `json:"rows_in"`
	RowsOut           int64  `json:"rows_out"`
	Late              int64  `json:"late"`
	Errors            int64  `json:"errors"`
	HeldBack          int64  `json:"held_back,omitempty"`
	Outdated          int64  `json:"outdated,omitempty"`
	TooOld            int64  `json:"too_old,omitempty"`
	LastError         string `json:"last_error,omitempty"`
	LastErrorPosition string `json:"last_error_position,omitempty"`
}

// logSummary prints the summary as one JSON line.
func logSummary(t *term.Terminal, g *dsl.Graph, s engine.Stats, took time.Duration, why []string) {
	var nodes []nodeSummary
	for _, n := range s.Nodes {
		nodes = append(nodes, nodeSummary{n.Name, n.Kind.String(), n.In, n.Out, n.Late, n.Errors, n.HeldBack, n.Outdated, n.TooOld, g.Hide(n.LastError), g.Hide(n.LastErrorPosition)})
	}
	notes := []string{}
	for _, reason := range why {
		notes = append(notes, g.Hide(reason))
	}
	t.Notify("summary", "summary of "+g.Name, "pipeline", g.Name, "rows_in", s.RowsIn, "rows_out", s.RowsOut,
		"late", s.Late, "errors", s.Errors, "epochs", s.Commits, "seconds", took.Seconds(), "nodes", nodes, "notes", notes,
		"losses", append([]pipeview.Loss{}, pipeview.LossesOf(s.Losses)...))
}
