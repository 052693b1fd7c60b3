package ask

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"regexp"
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
	for _, note := range p.source.Notes {
		if p.concerns(note) {
			notes = append(notes, p.reword(note))
		}
	}
	if p.env.Flags && slices.ContainsFunc(notes, sourceOption.MatchString) {
		notes = append(notes, "to change such an option, edit the output of --as-pipeline, and query that file with --node "+p.name)
	}
	for _, name := range p.valueless() {
		notes = append(notes, fmt.Sprintf("the sample has no value of %s, so it is read as text; if it holds numbers, add %s", name, p.spellTypes(name+": float64")))
	}
	if p.source.Format == "csv" && p.showsAll() && strings.ContainsAny(p.source.Path, "*?[") {
		notes = append(notes, "the columns are those of the first file")
	}
	return append(notes, p.labelNotes()...)
}

// These match parts of the notes of package infer, which are written for a pipeline's source.
var (
	aboutTime    = regexp.MustCompile(`event[ _]time`)
	sourceOption = regexp.MustCompile(`the format's|table\.key`)
	alternative  = regexp.MustCompile(`(?:(decimal): ".", )?the alternative is (?:(\w+): )?"?([^"]+)"?$`)
	timeSetting  = regexp.MustCompile(`use (expr|field): .* instead$`)
)

// concerns reports whether a note of the guess is about something that the query uses, and does not set itself.
func (p *Plan) concerns(note string) bool {
	timed, guessed := p.chain.Timed && p.q.Time == "", p.guessedColumns()
	showsTime := p.source.Format == "lines" && p.names("time")
	if aboutTime.MatchString(note) && !timed && !showsTime || strings.HasSuffix(note, "set zone") && p.q.Zone != "" {
		return false
	}
	if strings.HasSuffix(note, infer.TotalsLeftOut) && p.sumsLive() { // it gives its own
		return false
	}
	if strings.HasPrefix(note, "each line is read as") && p.q.InputFormat != "" {
		return false
	}
	return !slices.ContainsFunc(p.source.Columns, func(c *infer.Column) bool {
		used := p.names(c.Name()) || timed && p.source.InEventTime(c)
		return strings.HasPrefix(note, c.Name()+" ") && !(used && slices.Contains(guessed, c))
	})
}

const stripSymbols = "if the point is their decimal mark, regexp_replace(…, '[^0-9.-]', '', 'g')::numeric gives the numbers"

var adviceInSQL = strings.NewReplacer(
	"see millrace list csv", stripSymbols,
	"see millrace list decimal", stripSymbols,
	"see millrace list parse_time", "convert it with to_timestamp",
	"string(), int() or float()", "#>> '{}' or a cast",
	"read it with string()", "read it with #>> '{}'",
	"add it to the format's nulls and declare a number", "TRY_CAST(… AS numeric) gives the numbers, and null for the rest",
)

// reword replaces a note's advice for a pipeline with that for a query.
func (p *Plan) reword(note string) string {
	if p.sql != nil {
		note = adviceInSQL.Replace(note)
	}
	if m := alternative.FindStringSubmatch(note); m != nil {
		fact, _, _ := strings.Cut(note, "the alternative is ")
		note = fact + "the alternative is " + p.spell("input-option", m[1]+m[2]+"="+m[3])
	}
	name := p.subjectOf(note)
	noHeader := strings.Replace(p.spell("header", "false"), " ", "=", 1)
	column, expression := p.spell("time", "COLUMN"), p.spell("time", "EXPRESSION")
	return strings.NewReplacer(
		"the event time", "the time",
		"no event time", "no time",
		"too; see event_time", "too; choose with "+column,
		"; see event_time", "; if that is wrong, add "+expression,
		"can be event_time.expr", "you can give as "+expression,
		"check the layout", "if the times are wrong, replace the layout",
		" in event_time.expr", " with "+expression,
		" in event_time", " with "+expression,
		"set zone", "add "+p.spell("zone", "ZONE"),
		"declare it string", "add "+p.spellTypes(name+": string"),
		"declare it json", "add "+p.spellTypes(name+": json"),
		"declare it, as in decimal(2)", "add "+p.spellTypes(name+": decimal(2)"),
		"add it to the format's nulls and declare a number", "try(float(…)) gives the numbers, and null for the rest",
		"; rename column1 and the others", ", so they are column1, column2 and so on; if the first line has them, add "+p.spell("header", ""),
		infer.BothMarks, infer.BothMarks+"; to skip the rows with the rarer one, name the other, as in "+p.spell("input-option", "decimal=,"),
		infer.TotalsLeftOut, infer.TotalsLeftOut+"; to count them, add "+p.spellNoTotals(),
		"set header: false", "add "+noHeader,
		"change encoding", "add "+p.spell("input-option", "encoding=NAME"),
		"and log lines with a time", "and log lines with a time; to choose, add "+p.spell("input-format", "FORMAT")+" or "+p.spell("delimiter", "CHARACTER"),
	).Replace(timeSetting.ReplaceAllLiteralString(note, "choose the date with "+column))
}

// subjectOf returns the column with which a note begins, or a placeholder.
func (p *Plan) subjectOf(note string) (name string) {
	for _, c := range p.source.Columns {
		if strings.HasPrefix(note, c.Name()+" ") && len(c.Name()) > len(name) {
			name = c.Name()
		}
	}
	return cmp.Or(name, "NAME")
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
