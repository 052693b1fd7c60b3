package ask

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/query/infer"
)

// note can be called from any goroutine.
func (r *run) note(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.several {
		text += " (in " + r.q.Source + ")"
	}
	if text = r.graph.Hide(text); slices.Contains(r.summary.Notes, text) {
		return
	}
	r.summary.Notes = append(r.summary.Notes, text)
	if r.env.Note != nil {
		r.env.Note(text)
	}
}

// guessNotes returns those doubts of the guess that can concern the answer.
func (p *Plan) guessNotes() (notes []string) {
	if p.source == nil {
		return nil
	}
	for _, f := range p.source.Findings {
		if !p.concerns(f) {
			continue
		}
		notes = append(notes, p.sentence(f))
		if f.Kind == infer.PipelineOption && p.env.Flags {
			notes = append(notes, "to change such an option, edit the output of --as-pipeline, and query that file with --node "+p.name)
		}
	}
	for _, name := range p.valueless() {
		notes = append(notes, fmt.Sprintf("the sample has no value of %s, so it is read as text; if it holds numbers, add %s", name, p.spellTypes(name+": float64")))
	}
	if p.source.Format == "csv" && p.showsAll() && strings.ContainsAny(p.source.Path, "*?[") {
		notes = append(notes, "the columns are those of the first file")
	}
	return append(notes, p.labelNotes()...)
}

// concerns reports whether a finding is about something that the query uses, and does not set itself.
func (p *Plan) concerns(f infer.Finding) bool {
	timed := p.chain.Timed && p.q.Time == ""
	used := func(c *infer.Column) bool {
		return c.Name() == f.Column && (p.names(f.Column) || timed && p.source.InEventTime(c))
	}
	if f.Column != "" && !slices.ContainsFunc(p.guessedColumns(), used) {
		return false
	}
	switch f.Kind {
	case infer.ChosenTime, infer.PossibleTime:
		return timed || p.source.Format == "lines" && p.names("time")
	case infer.UnknownZone:
		return p.q.Zone == ""
	case infer.PlainText:
		return p.q.InputFormat == ""
	case infer.LeftOutTotals:
		return !p.sumsLive() // or it gives its own
	}
	return true
}

func (p *Plan) sentence(f infer.Finding) string { return f.ForQuery(p.sql != nil, p.spell) }

// Warnings returns a logger that passes the text of each warning to note.
func Warnings(note func(string)) *slog.Logger { return slog.New(warnings(note)) }

type warnings func(string)

func (warnings) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }
func (w warnings) WithAttrs([]slog.Attr) slog.Handler         { return w }
func (w warnings) WithGroup(string) slog.Handler              { return w }

func (w warnings) Handle(_ context.Context, r slog.Record) error {
	text := r.Message
	for a := range r.Attrs {
		switch a.Key {
		case "node", "pipeline", "source":
		case "note": // a whole sentence, which the message only announces
			text = a.Value.String()
		case "error":
			text += ": " + a.Value.String()
		default:
			text += ", " + a.String()
		}
	}
	w(text)
	return nil
}
