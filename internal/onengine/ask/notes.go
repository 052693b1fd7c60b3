package ask

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/onengine/infer"
)

// note can be called from any goroutine.
func (r *run) note(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if text = r.graph.Hide(text); slices.Contains(r.summary.Notes, text) {
		return
	}
	if r.summary.Notes = append(r.summary.Notes, text); r.env.Note != nil {
		r.env.Note(text)
	}
}

// guessNotes returns those doubts of the guess that can concern the answer.
func (p *Plan) guessNotes() (notes []string) {
	if p.source == nil {
		return nil
	}
	guessed, editable := p.guessedColumns(), false
	for _, note := range p.source.Notes {
		timed := p.chain.Timed && p.q.Time == ""
		unused := func(c *infer.Column) bool {
			return strings.HasPrefix(note, c.Name()+" ") && (!slices.Contains(guessed, c) || !p.names(c.Name()) && !(timed && p.source.InEventTime(c)))
		}
		if slices.ContainsFunc(p.source.Columns, unused) || strings.Contains(note, "event_time") && !timed && (p.source.Format != "lines" || !p.names("time")) {
			continue
		}
		if choice, ok := strings.CutSuffix(note, "times too; see event_time"); ok {
			note = choice + "times too; choose with " + p.spell("time", "COLUMN")
		} else {
			editable = editable || strings.Contains(note, "; ")
		}
		notes = append(notes, note)
	}
	if editable && p.env.Flags {
		notes = append(notes, "--schema sets a type, and --time the time; for other options, edit the output of --as-pipeline and query that with --node "+sourceName)
	}
	for _, name := range p.valueless() {
		notes = append(notes, fmt.Sprintf("the sample has no value of %s, so it is read as text; if it holds numbers, add %s", name, p.spell("schema", name+": float64")))
	}
	if p.source.Format == "csv" && p.q.ShowsAll() && strings.ContainsAny(p.source.Path, "*?[") {
		notes = append(notes, "the columns are those of the first file")
	}
	return notes
}

// Warnings returns a logger that passes the text of each warning to note.
func Warnings(note func(string)) *slog.Logger { return slog.New(warnings(note)) }

type warnings func(string)

func (warnings) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }
func (w warnings) WithAttrs([]slog.Attr) slog.Handler         { return w }
func (w warnings) WithGroup(string) slog.Handler              { return w }

func (w warnings) Handle(_ context.Context, r slog.Record) error {
	text := r.Message
	for a := range r.Attrs {
		if a.Key != "node" && a.Key != "pipeline" && a.Key != "source" {
			text += ", " + a.String()
		}
	}
	w(text)
	return nil
}
