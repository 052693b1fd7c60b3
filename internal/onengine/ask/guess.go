package ask

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/onengine/infer"
	"github.com/millrace/millrace/operators/columnar"
)

// guess sets the source and builds the plan. It takes a larger sample if the query uses a column that the
// small one has no value of.
func (p *Plan) guess(sample func(thorough bool) (*infer.Source, error)) (err error) {
	for thorough := p.env.Thorough; ; thorough = true {
		if p.source, err = sample(thorough); err != nil {
			return err
		}
		err = p.build()
		fault, _ := errors.AsType[*Error](err)
		unknown := fault != nil && fault.Rule == "unknown-column"
		if unknown && p.source.Format == "lines" && p.source.Columns != nil { // the compiler has seen only those that are named
			fault.Message = p.logFields(fault.Message)
		}
		rare := unknown && p.source.Partial() && p.source.Format == "json" && !strings.Contains(fault.Message, "did you mean")
		if !thorough && (rare || p.valueless() != nil) {
			continue
		}
		if rare {
			fault.Message += "; if only rows outside the sample have it, add " + p.spellTypes("NAME: TYPE")
		} else if fault != nil && !unknown {
			fault.Message += p.whyGuessed(fault)
		}
		return err
	}
}

// whyGuessed returns the note that may explain an error, such as the value that has made a column text, or "".
func (p *Plan) whyGuessed(fault *Error) string {
	if p.source.Whole && p.source.Rows == 0 && p.source.Guessed() {
		return "; the source has no rows, so all its columns are text unless set with " + p.spellTypes("NAME: TYPE")
	}
	for _, note := range p.source.Notes {
		for _, c := range p.source.Columns {
			fact, _, _ := strings.Cut(note, "; ")
			switch {
			case !strings.HasPrefix(note, c.Name()+" ") || !(Query{Where: fault.Text}).Mentions(c.Name()):
			case p.sql != nil && adviceInSQL.Replace(note) != note:
				return "; " + p.reword(note)
			default:
				return fmt.Sprintf("; %s; to leave out such rows, add %s and %s", fact, p.spellTypes(c.Name()+": TYPE"), p.spell("skip-errors", ""))
			}
		}
		if fault.Param == "time" && strings.Contains(note, "event_time.expr") {
			return "; " + p.reword(note)
		}
	}
	return ""
}

func (p *Plan) logFields(message string) string {
	message, _, _ = strings.Cut(message, "; ")
	message += "; the source has line"
	for _, c := range p.source.Columns {
		message += ", " + c.Name()
	}
	return message
}

// guessedColumns returns the columns whose types the query leaves to the guess.
func (p *Plan) guessedColumns() []*infer.Column {
	return slices.DeleteFunc(slices.Clone(p.source.Columns), func(c *infer.Column) bool { return !slices.Contains(p.declared.Columns, c) })
}

// valueless returns the columns that the query names, and that are text only because the sample has no value of them.
func (p *Plan) valueless() (names []string) {
	if p.declared == nil || !p.source.Partial() {
		return nil
	}
	for _, c := range p.guessedColumns() {
		if len(c.Values) == 0 && c.Type.Kind == columnar.String && p.mentions(c.Name()) {
			names = append(names, c.Name())
		}
	}
	return names
}

// refit returns the whole plan for a guess that also fits some rows, and the columns whose types differ in it.
// It returns nil if there is no better guess, or the query does not work with that.
func (p *Plan) refit(whole *Plan, misfits [][]byte) (_ *Plan, changed []string) {
	next := *p
	if next.source = p.source.Refit(misfits); next.source == nil || next.build() != nil || next.declared.YAML() == p.declared.YAML() {
		return nil, nil
	}
	for _, c := range next.declared.Columns {
		i := slices.IndexFunc(p.declared.Columns, func(old *infer.Column) bool { return old.Name() == c.Name() })
		if i < 0 || p.declared.Columns[i].Type.String() == c.Type.String() {
			continue
		}
		textual := c.Type.Kind == columnar.String || c.Type.Kind == columnar.JSON
		if textual && p.q.SkipErrors { // then these are the rows to skip
			return nil, nil
		}
		changed = append(changed, c.Name()+": "+c.Type.Values())
	}
	if p.chain.Timed && next.chain.TimeColumn != p.chain.TimeColumn && p.chain.TimeColumn != "" { // that would be another question
		return nil, nil
	}
	if whole = whole.with(&next); whole.selection != nil && whole.build() != nil {
		return nil, nil
	}
	return whole, changed
}
