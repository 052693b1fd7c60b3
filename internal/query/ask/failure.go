package ask

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/query/infer"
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

// takeErrors gives each error row to the plan that has its node.
func (r *run) takeErrors(b *columnar.Batch) error {
	for row := range b.Selected() {
		e := r.causes.take(b, row)
		if err := r.ownerOf(e.text("node")).failed(e); err != nil {
			return err
		}
	}
	return nil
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

// failed handles an error row: it has the guess corrected, leaves the row out, or ends the query.
func (r *run) failed(e errorRow) error {
	switch bad := e.badValue(); {
	case r.last != nil && !e.precedes(*r.last):
		return nil
	case r.q.Records && errors.Is(e.cause, diagnosis.ErrTombstone):
		r.tombstones++
		return nil
	case bad != nil && r.source != nil && r.source.LeavesOut(bad, e.offset()): // a finding names such rows
		return nil
	case errors.Is(e.cause, notation.ErrTotal):
		return r.metLabel(e)
	case errors.Is(e.cause, notation.ErrEmptyRow):
		r.note("rows in which every field is empty are left out")
		if r.surveyed > 0 {
			return nil
		}
		return r.surprised(r.rowsNeeded()) // unless every column turns out to have gaps
	case r.mayCorrectGuess(e):
		if err := r.surprisedByRow(e); err != nil {
			return err
		}
	}
	r.summary.Skipped++
	switch {
	case r.refusal != nil && errors.Is(e.cause, notation.ErrUnseen): // as if the sample had the row
		return r.refusal
	case r.env.Session != nil:
		return question.Errorf(question.BadRow, "%s; %s", r.describe(e), r.remedy(e))
	case !r.q.SkipErrors:
		return question.Errorf(question.BadRow, "%s; %s, or skip such rows with %s", r.describe(e), r.remedy(e), r.spell("skip-errors", ""))
	case r.firstSkipped == "":
		r.firstSkipped = r.describe(e)
	}
	return nil
}

// mayCorrectGuess reports whether another guess could fit a row. None fits bad syntax.
func (r *run) mayCorrectGuess(e errorRow) bool {
	switch bad := e.badValue(); {
	case e.text("node") != r.name || !r.maySurvey(question.NoLimit) || e.advice() == diagnosis.StrayQuote || e.advice() == diagnosis.NotUTF8:
		return false
	case errors.Is(e.cause, notation.ErrUnseen):
		return true
	case bad != nil:
		return !r.source.IsNoNumber(bad)
	}
	return infer.IsShortRow(e.cause)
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
	cause := e.cause.Error()
	if fault, ok := errors.AsType[*expr.Fault](e.cause); ok && e.text("node") == r.stepPrefix()+question.FieldsStep {
		cause = fault.Msg // the user has not written its expression
	} else if r.source != nil && e.text("node") == r.name { // the decoder's advice is for a pipeline file
		cause = diagnosis.WithoutAdvice(e.cause).Error()
	}
	return r.graph.Hide(strings.Clone(strings.Join(append(parts, cause), ": ")))
}

// remedy returns what to do about a row.
func (r *run) remedy(e errorRow) string {
	step, ours := strings.CutPrefix(e.text("node"), r.stepPrefix())
	fault, _ := errors.AsType[*expr.Fault](e.cause)
	switch {
	case r.selection != nil && (fault == nil || diagnosis.Of(fault).Kind == diagnosis.TooManyElements):
		return "correct the query"
	case r.selection != nil && r.sql.casts:
		return "guard the expression with CASE or TRY_CAST"
	case r.selection != nil:
		return "guard the expression with CASE"
	case ours && step != question.FieldsStep:
		return "put the expression in try(…) to get null"
	case r.source == nil:
		return "correct " + r.q.Source
	case errors.Is(e.cause, diagnosis.ErrTombstone):
		return "leave out tombstones with " + r.spell("records", "")
	case r.sink() != nil:
		return startOver
	case ours:
		name := "NAME"
		for _, c := range r.declared.Columns {
			if fault != nil && strings.HasSuffix(fault.Text, c.Expr) {
				name = c.Name()
			}
		}
		return "set its type with " + r.spellTypes(name+": string") + " and convert the values"
	}
	return r.decodingRemedy(e)
}

// decodingRemedy is remedy for a row that the source could not decode.
func (r *run) decodingRemedy(e errorRow) string {
	if e.advice() == diagnosis.NotUTF8 {
		return r.nameEncoding("windows-1252")
	}
	bad := e.badValue()
	isTime := bad != nil && r.chain.Timed && r.source.Time != nil && r.source.Time.Field == bad.Column // so text would not do
	if t, ok := r.source.TypeWith(bad); ok && t.Values() != r.anyValue() && !r.declares(bad.Column, t) && (!isTime || t.Kind != columnar.String) {
		return "ask again with " + r.spellTypes(bad.Column+": "+t.Values())
	}
	option := func(text string) string { return r.spell("input-option", text) }
	switch e.advice() {
	case diagnosis.StrayQuote:
		return "if quotes are text, add " + option("quotes=false")
	case diagnosis.DecimalComma:
		return "if it has a decimal comma, add " + option("decimal=,")
	case diagnosis.AmbiguousNumber:
		return "choose the decimal mark with " + option("decimal=.") + " or " + option("decimal=,")
	}
	if fields, ok := errors.AsType[diagnosis.FieldCount](e.cause); ok && fields.Has < fields.Needs {
		return "read short rows with " + option("null_padding=true")
	}
	if bad == nil && strings.Contains(e.cause.Error(), "(max_line)") {
		return "raise max_line in the output of --as-pipeline, and query that file with --node " + r.name
	}
	if bad == nil {
		return "correct the input"
	}
	if r.source.IsLabelForTime(bad) {
		return "if it holds totals, add " + option("totals=true")
	}
	if isTime {
		return "if all times have another notation, name it with " + option("time_format=LAYOUT")
	}
	return "set the type with " + r.spellTypes(bad.Column+": "+r.anyValue()) + " and convert the values"
}

// nameEncoding is the remedy for text that is not UTF-8.
func (p *Plan) nameEncoding(likely string) string {
	return "name the encoding, as in " + p.spell("input-option", "encoding="+likely)
}

func (p *Plan) declares(column string, t columnar.Type) bool {
	return slices.ContainsFunc(p.declared.Columns, func(c *infer.Column) bool { return c.Name() == column && c.Type.Values() == t.Values() })
}

// spellLate returns the options that show the late rows of an operator. A join has a side output for each input.
func (r *run) spellLate(n *dsl.Node) string {
	var options []string
	for _, ports := range n.LatePorts {
		if len(ports) > 0 {
			options = append(options, r.spell("node", n.Name+"."+ports[0]))
		}
	}
	return strings.Join(slices.Compact(options), " or ")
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
			r.note(fmt.Sprintf("late rows at %s: %d; %s shows them", n.Name, n.Late, r.spellLate(r.graph.Nodes[i])))
		}
		if n.Errors > 0 && r.graph.Nodes[i].OnError.Action == dsl.Drop {
			r.note(fmt.Sprintf("rows dropped at %s: %d, such as: %s", n.Name, n.Errors, n.LastError))
		}
	}
}
