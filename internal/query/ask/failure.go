package ask

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
)

// parameters has the parameter behind each step of a chain.
var parameters = map[string]string{
	question.FieldsStep: "a field of the line", question.RangeStep: "time", question.MatchStep: "match", question.WhereStep: "where", question.GroupStep + ".keys": "by",
	question.GroupStep: "compute", question.GroupStep + ".results": "compute", question.HavingStep: "having", question.SelectStep: "select or order",
}

// shownRunes is how much of a row a message shows.
const shownRunes = 300

// hiddenKey matches the column by which a compacted topic is a table, in a row's JSON.
var hiddenKey = regexp.MustCompile(`,"record_key_bytes_*":"[^"]*"`)

// onlyUnseen matches the cause of a row that has failed only for its notation.
var onlyUnseen = regexp.MustCompile(`(^|: )it has .*` + notation.Unseen)

// numberAdvice matches the decoder's advice on a number, which a corrected guess makes needless.
var numberAdvice = regexp.MustCompile(`(; if it has a decimal comma|; declare the column as| Choose the decimal mark).*`)

// failedKey matches the key in the expression of a field of logfmt.
var failedKey = regexp.MustCompile(`\(\?:\^\| \)([^=]+)=`)

// These match the SQL that the cause of a failed row quotes.
var (
	failedCast  = regexp.MustCompile(`(?i)\(in (cast\b.*|.*::[\w ]+(\([\d, ]+\))?(\[\])?)\)$`)
	failedGroup = regexp.MustCompile(`(?i)\(in \w+_agg\(`)
)

// errorRow is a row of dsl.ErrorSchema.
type errorRow struct {
	batch *columnar.Batch
	row   int32
}

// text returns "" for null.
func (e errorRow) text(column string) string {
	values := e.batch.Cols[dsl.ErrorSchema.Index(column)]
	if values.IsNull(int(e.row)) {
		return ""
	}
	if raw, ok := values.(*array.Binary); ok {
		return raw.ValueString(int(e.row))
	}
	return values.ValueStr(int(e.row))
}

// decodes reports whether the row has failed only for its notation.
func (e errorRow) decodes() bool {
	cause := e.text("cause")
	return strings.Contains(cause, notation.Unseen) && onlyUnseen.MatchString(cause) // the first test is much faster
}

// takeErrors gives each error row to the plan that has its node.
func (r *run) takeErrors(b *columnar.Batch) error {
	rows := map[*run][]int32{}
	for row := range b.Selected() {
		owner := r.ownerOf(errorRow{b, row}.text("node"))
		rows[owner] = append(rows[owner], row)
	}
	for _, in := range r.readers {
		if err := in.failed(b, rows[in]); err != nil {
			return err
		}
	}
	return r.failed(b, rows[r])
}

func (r *run) ownerOf(node string) *run {
	if r.selection == nil || slices.ContainsFunc(r.graph.Nodes, func(n *dsl.Node) bool { return n.Name == node && n.PartOf == r.name }) {
		return r
	}
	component, _, _ := strings.Cut(node, ".")
	for _, in := range r.readers {
		if !in.several || in.name == component || strings.HasPrefix(node, in.stepPrefix()) {
			return in
		}
	}
	return r
}

// failed handles error rows: it corrects the guess, skips them, or ends the query.
func (r *run) failed(b *columnar.Batch, rows []int32) error {
	var first errorRow
	var misfits []errorRow
	fits := false   // some row has decoded, so that skipping errors would not leave it out
	unseen := false // some row may only have failed for its notation
	for _, row := range rows {
		e := errorRow{b, row}
		if r.last != nil && !e.precedes(*r.last) {
			continue
		}
		if r.q.Records && r.isTombstone(e) {
			r.tombstones++
			continue
		}
		if r.source != nil && slices.Contains(r.source.NonRows, e.text("raw")) {
			continue // a note of the guess names them
		}
		if e.text("cause") == notation.ErrEmptyRow.Error() {
			r.note("rows in which every field is empty are left out")
			continue
		}
		if e.text("cause") == notation.ErrTotal.Error() {
			if err := r.metLabel(e); err != nil {
				return err
			}
			continue
		}
		r.summary.Skipped++
		if first.batch == nil {
			first = e
		}
		fits = fits || e.decodes()
		unseen = unseen || r.unseen != nil && strings.Contains(e.text("cause"), notation.Unseen)
		if r.mayCorrectGuess(e) {
			misfits = append(misfits, e)
		}
	}
	if first.batch == nil {
		return nil
	}
	changed, cause, refusal := r.correctGuess(misfits)
	if mixed, ok := errors.AsType[mixedNumbers](refusal); ok {
		return mixed.error
	}
	if fits && refusal != nil && !errors.Is(refusal, errKeepGuess) { // as if the sample had the row
		return refusal
	}
	if r.next == nil && unseen && (r.q.SkipErrors && fits || !r.q.SkipErrors && refusal == nil) {
		r.next = r.withFinalGuess()
	}
	if r.next != nil && !r.whole.readsPipe() && r.out.Discard() {
		if changed != nil {
			r.next.notef("the guess is changed to %s, because of %s", strings.Join(changed, ", "), numberAdvice.ReplaceAllString(r.describe(cause), ""))
		}
		return errRefit
	}
	if r.env.Session != nil {
		return question.Errorf(BadRow, "%s; %s", r.describe(first), r.remedy(first, changed))
	}
	if !r.q.SkipErrors {
		return question.Errorf(BadRow, "%s; %s, or skip such rows with %s", r.describe(first), r.remedy(first, changed), r.spell("skip-errors", ""))
	}
	if r.firstSkipped == "" {
		r.firstSkipped = r.describe(first)
	}
	return nil
}

// mayCorrectGuess reports whether a failed row is worth another guess.
func (r *run) mayCorrectGuess(e errorRow) bool {
	if r.source == nil || !r.source.Guessed() || r.refits <= 0 || e.text("node") != r.name || e.text("raw") == "" {
		return false
	}
	return !r.q.SkipErrors || r.misfits.Add(r.source, e.text("raw")) || e.decodes()
}

// correctGuess sets next to a plan that fits some rows, or to nil. It returns what refit does, and a row that has
// caused the change. A row that is rightly skipped must not hide another, so with SkipErrors each gets its own try.
func (r *run) correctGuess(misfits []errorRow) (changed []string, cause errorRow, refusal error) {
	r.next = nil
	if misfits == nil {
		return nil, cause, nil
	}
	var rows [][]byte
	for _, e := range misfits {
		rows = append(rows, []byte(e.text("raw")))
	}
	r.next, changed, refusal = r.refit(r.whole, rows)
	if !r.q.SkipErrors || len(rows) == 1 || changed == nil && refusal == nil {
		return changed, misfits[0], refusal
	}
	const maxTries = 20 // each takes a whole guess
	for i, row := range rows[:min(len(rows), maxTries)] {
		next, types, _ := r.refit(r.whole, [][]byte{row})
		if next != nil && refusal != nil {
			r.next = next
			return types, misfits[i], nil
		}
		if types != nil {
			return changed, misfits[i], nil
		}
	}
	return changed, misfits[0], refusal
}

// withFinalGuess returns the whole plan, in which no row of this input fails only for its notation.
func (r *run) withFinalGuess() *Plan {
	in := *r.Plan
	in.final = true
	if next := r.whole.with(&in); next.build() == nil {
		return next
	}
	return nil
}

func (p *Plan) readsPipe() bool {
	return slices.ContainsFunc(p.inputs(), func(in *Plan) bool { return in.pipe != "" })
}

func (e errorRow) precedes(p position) bool {
	offset, _ := strconv.ParseInt(e.text("offset"), 10, 64)
	return e.text("split") == p.split && offset <= p.offset
}

func (r *run) isTombstone(e errorRow) bool {
	return e.text("node") == r.name && e.text("raw") == "" && strings.Contains(e.text("cause"), "tombstone")
}

// describe returns where and why a row has failed.
func (r *run) describe(e errorRow) string {
	var parts []string
	if split := e.text("split"); split != "" {
		unit := "line"
		for _, n := range r.graph.Nodes {
			switch {
			case n.Kind != dsl.Source || n.Name != e.text("source"):
			case n.Verb == "topic":
				unit = "offset"
			case n.Format.Name == "parquet" || n.Format.Name == "avro":
				unit = "row"
			}
		}
		parts = append(parts, split+", "+unit+" "+e.text("offset"))
	} else if row := e.text("row"); row != "" && r.selection == nil { // between the parts of a SELECT, columns have generated names
		if row = hiddenKey.ReplaceAllString(row, ""); utf8.RuneCountInString(row) > shownRunes {
			row = fmt.Sprintf("%.*s…", shownRunes, row)
		}
		parts = append(parts, "the row "+row)
	}
	if step, ours := strings.CutPrefix(e.text("node"), r.stepPrefix()); ours {
		parts = append(parts, cmp.Or(parameters[step], step))
	} else if r.file != nil {
		parts = append(parts, step)
	}
	cause := strings.Replace(e.text("cause"), notation.Unseen, "", 1)
	if e.text("node") == r.stepPrefix()+question.FieldsStep { // the guard of ExprFor names its field
		cause, _, _ = strings.Cut(cause, ` (in "regex_match(`)
	}
	if r.sink() != nil { // its pipeline declares the columns
		cause, _, _ = strings.Cut(cause, "; declare it ")
	}
	if r.source != nil && r.source.Guessed() { // the decoder's advice is for a pipeline file
		comma := r.spell("input-option", "decimal=,")
		cause = strings.NewReplacer(
			`set decimal: ","`, "add "+comma,
			`Set decimal: "." or decimal: "," to the mark before decimals`, "Choose the decimal mark with "+r.spell("input-option", "decimal=.")+" or "+comma,
			"set quotes: false", "add "+r.spell("input-option", "quotes=false"),
		).Replace(cause)
	}
	return strings.Clone(strings.Join(append(parts, cause), ": "))
}

// remedy returns what to do about a row. changed lists types that would fit it.
func (r *run) remedy(e errorRow, changed []string) string {
	step, ours := strings.CutPrefix(e.text("node"), r.stepPrefix())
	switch {
	case changed != nil:
		return "ask again with " + r.spellTypes(changed...)
	case r.selection != nil && strings.Contains(e.text("cause"), "; "): // it has its own advice
		return "correct the query"
	case r.selection != nil && failedCast.MatchString(e.text("cause")):
		return "guard the expression with CASE or TRY_CAST"
	case r.selection != nil && e.text("split") == "" && failedGroup.MatchString(e.text("cause")):
		return "use smaller groups"
	case r.selection != nil:
		return "guard the expression with CASE"
	case ours && step != question.FieldsStep:
		return "put the expression in try(…) to get null"
	case r.source == nil:
		return "correct " + r.q.Source
	case r.isTombstone(e):
		return "leave out tombstones with " + r.spell("records", "")
	case r.sink() != nil:
		return startOver
	case step == question.FieldsStep:
		name := "NAME"
		if m := failedKey.FindStringSubmatch(e.text("cause")); m != nil {
			name = m[1]
		}
		return "set its type with " + r.spellTypes(name+": string") + " and convert the values"
	case r.topic == nil && r.source.Guessed() && strings.Contains(e.text("cause"), "UTF-8"):
		return "name the encoding, as in " + r.spell("input-option", "encoding=windows-1252")
	}
	for _, c := range r.declared.Columns {
		if cause := e.text("cause"); strings.Contains(cause, "field "+c.Name()+": ") || strings.Contains(cause, "column "+c.Name()+": ") {
			return "set the type with " + r.spellTypes(c.Name()+": "+r.anyValue()) + " and convert the values"
		}
	}
	var has, needs int
	if n, _ := fmt.Sscanf(e.text("cause"), "the row has %d %s not %d", &has, new(string), &needs); n == 3 && has < needs {
		return "read short rows with " + r.spell("input-option", "null_padding=true")
	}
	return "correct the input"
}

// noteLosses names all rows that are not in the answer for another reason than the query.
func (r *run) noteLosses(stats engine.Stats) {
	if r.firstSkipped != "" {
		r.note(fmt.Sprintf("rows skipped: %d, such as %s", r.summary.Skipped, r.firstSkipped))
	}
	if r.tombstones > 0 {
		r.note(fmt.Sprintf("tombstones left out: %d", r.tombstones))
	}
	for i, n := range stats.Nodes {
		if n.Late > 0 {
			r.note(fmt.Sprintf("late rows at %s: %d; %s shows them", n.Name, n.Late, r.spell("node", n.Name+".late")))
		}
		if n.Errors > 0 && r.graph.Nodes[i].OnError.Action == dsl.Drop {
			r.note(fmt.Sprintf("rows dropped at %s: %d, such as: %s", n.Name, n.Errors, n.LastError))
		}
	}
}
