package ask

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// guess builds the plan for a source.
func (p *Plan) guess(ctx context.Context, s *infer.Source) error {
	p.source = s
	if err := p.settle(ctx); err != nil || !p.env.Thorough || !s.Guessed() {
		return p.explainRefusal(err)
	}
	if err := p.source.Check(ctx); err != nil {
		return err
	}
	return p.build()
}

// explainRefusal adds to the error of a plan what the guesses have to do with it.
func (p *Plan) explainRefusal(err error) error {
	if fault, ok := errors.AsType[*Error](err); ok {
		for _, in := range p.inputs() {
			if why := in.whyRefused(fault); why != "" {
				fault.Message += why
				break
			}
		}
	}
	return err
}

// whyRefused returns what the guess of an input adds to an error, or "". It removes advice that would mislead.
func (p *Plan) whyRefused(fault *Error) string {
	switch s := p.source; {
	case s == nil:
	case s.Guessed() && diagnosis.Of(fault).Kind == diagnosis.JSONForArray:
		return "; a list is guessed as json unless its elements are scalars of one type, so use jsonb_array_elements and the like"
	case fault.Rule == "type-mismatch", fault.Rule != "unknown-column" && fault.Param != "sql":
		return p.whyGuessed(fault)
	case fault.Rule != "unknown-column":
	case p.topic != nil && p.topic.empty:
		return fmt.Sprintf("; %s has no values, so declare its columns with %s", p.q.Source, p.spellTypes("NAME: TYPE"))
	case s.Format == "lines" && s.Columns != nil:
		fault.Message = fault.Fact // the compiler has seen only the fields that are named
		fields := "; the source has line"
		if s.Time != nil {
			fields += ", " + s.FreeName("time")
		}
		for _, c := range s.Columns {
			fields += ", " + c.Name()
		}
		return fields
	case (s.Partial() || s.Live) && s.Format == "json":
		return "; if only rows outside the sample have it, add " + p.spellTypes(cmp.Or(diagnosis.Of(fault).Name, "NAME")+": TYPE")
	case s.Format == "csv" && p.q.Header == "" && !s.HasHeader():
		return "; if the first line has the names, add " + p.spell("header", "")
	}
	return ""
}

// blameOptions returns an error of the guess as one in the query's options, if they can be its cause.
func (p *Plan) blameOptions(err error) error {
	if errors.As(err, new(*json.SyntaxError)) {
		return fmt.Errorf("%w; if it is not JSON, name its format, as in %s", err, p.spell("input-format", "csv"))
	}
	fault, _ := errors.AsType[*spec.Error](err)
	if faults, ok := errors.AsType[spec.Errors](err); ok {
		fault = faults[0]
	}
	if fault == nil || p.q.InputOptions == nil {
		return err
	}
	return question.Invalid("input-option", "%s", fault.Msg).WithHint(fault.Hint)
}

func (p *Plan) hints() infer.Hints {
	return infer.Hints{Format: p.settings.Format, Options: p.settings.Options, Reads: p.reads, Skips: p.skips, Use: p.useOf}
}

// reads reports whether the query may read a column, other than for its time.
func (p *Plan) reads(c *infer.Column) bool { return p.names(c.Name()) || p.mentions(c.Path[0]) }

// skips reports whether the query would rather leave out the rows that do not fit a column, than read it as text.
func (p *Plan) skips(c *infer.Column) bool {
	return p.q.SkipErrors && p.computesWith(c)
}

func (p *Plan) computesWith(c *infer.Column) bool {
	return p.useOf(c)&(question.Computed|question.Sorted) != 0
}

// maySettle reports whether rows outside the sample could remove an error of the query.
func (p *Plan) maySettle(err error) bool {
	fault, _ := errors.AsType[*Error](err)
	if fault == nil || p.source.Settled() {
		return false
	}
	lacksTime := fault.Param == "time" && p.q.Time == ""
	return lacksTime || fault.Rule == "type-mismatch" || fault.Rule == "unknown-column" && (p.source.Format != "csv" || p.source.HasEmptyField())
}

// guessedTypes returns the types that the query needs in place of the source's, and sets unseen and altered. timed
// means that the query uses the source's time.
func (p *Plan) guessedTypes(timed bool) (types []columnar.Column) {
	s := p.source
	p.unseen = nil
	p.altered = map[string]notation.Set{}
	if !s.Guessed() {
		return nil
	}
	s.Live = p.env.Follow || p.piped
	if p.sql != nil { // SQL has other functions for arrays than for JSON
		types = s.Lists()
	}
	unseen := map[string]notation.Set{}
	weakTime := p.guessesTime() && s.HasWeakTime()
	for _, c := range s.Columns {
		is := func(t columnar.Column) bool {
			return t.Name == c.Name() || len(c.Path) > 1 && strings.HasPrefix(c.Name(), t.Name+".")
		}
		for depth := range c.Path {
			if weakTime || s.Format != "csv" && p.usesWhole(c.Path[:depth]) {
				unseen[strings.Join(c.Path[:depth], ".")] = notation.Member
			}
		}
		use := p.useOf(c)
		if timed && s.InEventTime(c) || !p.reads(c) {
			use = question.Computed
		}
		switch {
		case slices.ContainsFunc(p.settings.Types, is):
			unseen[c.Name()] = 0
		case p.onlySums(c): // no value of it may fail the query
			types = append(types, columnar.Column{Name: c.Name(), Type: columnar.Type{Kind: columnar.String, Nullable: true}})
		case slices.ContainsFunc(types, is):
			unseen[c.Name()] = c.UnseenInList()
		default:
			unseen[c.Name()] = s.Unseen(c, use)
			if s.Live && s.HasNotations() {
				p.altered[c.Name()] = s.Altered(c, use)
			}
			if t := s.TypeFor(c, use); t != c.Type {
				types = append(types, columnar.Column{Name: c.Name(), Type: t})
			}
		}
	}
	if (!s.Settled() || p.refusal != nil) && s.HasNotations() && !s.Live {
		p.unseen = unseen
	}
	return types
}

// rankWritten makes the numbers and dates that the answer has as text sort by their values.
func (p *Plan) rankWritten(answer *question.Chain) {
	if p.source == nil || !p.source.Guessed() {
		return
	}
	for _, c := range p.source.Columns {
		at := answer.Answer.Index(c.Name())
		use := p.useOf(c)
		hasValue := p.source.TypeFor(c, use) != c.Type || c.Digits && use&question.Sorted != 0
		if at < 0 || p.setsType(c) || answer.Answer.Columns[at].Type.Kind != columnar.String || !hasValue {
			continue
		}
		if i := slices.IndexFunc(answer.Order, func(t question.Term) bool { return t.Column == at }); i >= 0 {
			answer.Order[i].Rank = p.source.Rank(c)
		}
	}
}

func (p *Plan) setsType(c *infer.Column) bool {
	return slices.ContainsFunc(p.settings.Types, func(t columnar.Column) bool { return t.Name == c.Name() })
}

// guessesTime reports whether the answer may depend on a guess of the time that the query can still change.
func (p *Plan) guessesTime() bool {
	return p.mayUseTime() && p.source != nil && p.q.Time == "" && !p.env.Follow
}

func (p *Plan) mayUseTime() bool {
	calls := Query{Compute: p.q.Compute}
	return p.q.From+p.q.To+p.q.Window != "" || calls.Mentions("first") || calls.Mentions("last")
}

// whyGuessed returns the note that may explain an error, such as the value that has made a column text, or "".
// It removes advice from the error that would mislead.
func (p *Plan) whyGuessed(fault *Error) string {
	hasValues := func(c *infer.Column) bool { return len(c.Values) > 0 }
	if s := p.source; s.HasNotations() && s.Settled() && !slices.ContainsFunc(s.Columns, hasValues) {
		return "; the source has no rows, so all its columns are text unless set with " + p.spellTypes("NAME: TYPE")
	}
	for _, c := range p.numerals() {
		if (Query{Where: fault.Text}).Mentions(c.Name()) {
			return "; " + p.whyText(c)
		}
	}
	for _, f := range p.source.Findings {
		switch {
		case fault.Param == "time" && f.Kind == infer.PossibleTime:
		case f.Column == "" || !(Query{Where: fault.Text}).Mentions(f.Column):
			continue
		case f.Kind == infer.BothMarks: // the conversion that it advises would skip every decimal comma
			fault.Message = fault.Fact
		case f.Kind == infer.StrayValues && p.sql == nil:
			return fmt.Sprintf("; %s; to leave out such rows, add %s and %s", f.Fact(), p.spellTypes(f.Column+": TYPE"), p.spell("skip-errors", ""))
		}
		return "; " + p.sentence(f)
	}
	return ""
}

// guessedColumns returns the columns whose types the query leaves to the guess.
func (p *Plan) guessedColumns() []*infer.Column {
	return slices.DeleteFunc(slices.Clone(p.source.Columns), func(c *infer.Column) bool { return !slices.Contains(p.declared.Columns, c) })
}

// valueless returns the columns that the query names, and that are text only because the sample has no value of them.
// It returns nil if the run will notice such a value.
func (p *Plan) valueless() (names []string) {
	if p.declared == nil || p.source.Settled() || p.unseen != nil && p.settings.Limit > 0 {
		return nil
	}
	for _, c := range p.guessedColumns() {
		if len(c.Values) == 0 && c.Type.Kind == columnar.String && p.mentions(c.Name()) {
			names = append(names, c.Name())
		}
	}
	return names
}
