package ask

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/diagnosis"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

var errKeepGuess = errors.New("the better guess would change the question")

// mixedNumbers is the error of a query whose numbers have no common type, as with two decimal marks. Skipping some
// would leave it to the sample which of them count.
type mixedNumbers struct{ error }

// guess sets the source and builds the plan. It looks beyond the sample if the query does not fit that.
func (p *Plan) guess(ctx context.Context, sample func(ctx context.Context, thorough bool) (*infer.Source, error)) (err error) {
	if p.source, err = sample(ctx, p.env.Thorough); err != nil {
		if errors.As(err, new(*json.SyntaxError)) {
			return fmt.Errorf("%w; if it is not JSON, name its format, as in %s", err, p.spell("input-format", "csv"))
		}
		return p.blameOptions(err)
	}
	p.lookFurther = func(ctx context.Context) (err error) {
		if p.topic == nil {
			return p.survey(ctx, quickRows)
		}
		p.source, err = sample(ctx, true)
		return err
	}
	if err = p.build(); p.maySettle(err) || p.valueless() != nil || p.needsDecimalMark() {
		if err := p.lookFurther(ctx); err != nil {
			return err
		}
		err = p.build()
	}
	switch fault, _ := errors.AsType[*Error](err); {
	case fault == nil:
	case fault.Rule != "unknown-column":
		p.explain(fault)
	case p.source.Format == "lines" && p.source.Columns != nil: // the compiler has seen only those that are named
		fault.Message = p.logFields(fault.Fact)
	default:
		fault.Message += p.whyUnknown(fault)
	}
	return err
}

// blameOptions returns an error in the source's declaration as one in the query's options, if it has any.
func (p *Plan) blameOptions(err error) error {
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
	return p.q.SkipErrors && !p.surveys && p.useOf(c)&(question.Computed|question.Sorted) != 0
}

// maySettle reports whether rows outside the sample could remove an error of the query.
func (p *Plan) maySettle(err error) bool {
	fault, _ := errors.AsType[*Error](err)
	if fault == nil || p.source == nil || !p.source.Partial() || !p.source.HasNotations() {
		return false
	}
	lacksTime := fault.Param == "time" && p.q.Time == ""
	return lacksTime || fault.Rule == "type-mismatch" || fault.Rule == "unknown-column" && p.source.Format != "csv"
}

// needsDecimalMark reports whether the query's numbers depend on columns that its run may not read.
func (p *Plan) needsDecimalMark() bool {
	return p.source.Partial() && slices.ContainsFunc(p.source.Columns, func(c *infer.Column) bool {
		return c.EitherMark && p.reads(c)
	})
}

// whyUnknown returns what the guess adds to the error of an unknown column, or "".
func (p *Plan) whyUnknown(fault *Error) string {
	switch {
	case p.source.Partial() && p.source.Format == "json":
		name := cmp.Or(diagnosis.Of(fault).Name, "NAME")
		return "; if only rows outside the sample have it, add " + p.spellTypes(name+": TYPE")
	case p.source.Format == "csv" && p.q.Header == "" && p.source.Columns[0].Name() == "column1":
		return "; if the first line has the names, add " + p.spell("header", "")
	}
	return ""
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
	if s.Partial() && s.HasNotations() && !p.final && !p.env.Follow {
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
	calls := Query{Compute: p.q.Compute}
	timed := p.q.From+p.q.To+p.q.Window != "" || calls.Mentions("first") || calls.Mentions("last")
	return timed && p.source != nil && p.q.Time == "" && !p.env.Follow
}

// explain adds to an error what the guess has to do with it.
func (p *Plan) explain(fault *Error) {
	why := p.whyGuessed(fault)
	if strings.Contains(why, infer.BothMarks) { // the conversion that it advises would skip every decimal comma
		fault.Message = fault.Fact
	}
	fault.Message += why
}

// whyGuessed returns the note that may explain an error, such as the value that has made a column text, or "".
func (p *Plan) whyGuessed(fault *Error) string {
	if p.source.Whole && p.source.Rows == 0 && p.source.Guessed() {
		return "; the source has no rows, so all its columns are text unless set with " + p.spellTypes("NAME: TYPE")
	}
	for _, c := range p.numerals() {
		if (Query{Where: fault.Text}).Mentions(c.Name()) {
			return "; " + p.whyText(c)
		}
	}
	for _, note := range p.source.Notes {
		for _, c := range p.source.Columns {
			fact, _, _ := strings.Cut(note, "; ")
			switch {
			case !strings.HasPrefix(note, c.Name()+" ") || !(Query{Where: fault.Text}).Mentions(c.Name()):
			case p.sql != nil && adviceInSQL.Replace(note) != note, strings.HasSuffix(note, infer.BothMarks), c.Type.Kind != columnar.String && strings.Contains(note, "if they are labels"):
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
// It returns nil if the run will notice such a value.
func (p *Plan) valueless() (names []string) {
	if p.declared == nil || !p.source.Partial() || p.unseen != nil && p.settings.Limit > 0 {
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
// It returns nil if there is no better guess, or the query does not work with that. refusal is set in the second case.
func (p *Plan) refit(whole *Plan, misfits [][]byte) (_ *Plan, changed []string, refusal error) {
	next := *p
	if next.source = p.source.Refit(misfits); next.source == nil {
		return nil, nil, nil
	}
	mixed := slices.DeleteFunc(next.source.MixedNumbers(p.source), func(c *infer.Column) bool { return !p.skips(c) || p.setsType(c) })
	refuse := func(err error) error {
		fault, ok := errors.AsType[*Error](err)
		if !ok || len(mixed) == 0 {
			return err
		}
		next.explain(fault)
		return mixedNumbers{err}
	}
	if err := next.build(); err != nil || next.declared.YAML() == p.declared.YAML() && maps.Equal(next.unseen, p.unseen) {
		return nil, nil, refuse(err)
	}
	for _, c := range next.declared.Columns {
		i := slices.IndexFunc(p.declared.Columns, func(old *infer.Column) bool { return old.Name() == c.Name() })
		if i < 0 || !p.reads(c) || p.declared.Columns[i].Type.String() == c.Type.String() {
			continue
		}
		textual := c.Type.Kind == columnar.String || c.Type.Kind == columnar.JSON
		numerals := slices.ContainsFunc(next.source.Columns, func(n *infer.Column) bool { return n.Name() == c.Name() && next.source.Numerals(n) })
		if textual && !numerals && p.skips(c) && !slices.Contains(mixed, c) { // then these are the rows to skip
			return nil, nil, errKeepGuess
		}
		changed = append(changed, c.Name()+": "+c.Type.Values())
	}
	stillTime := slices.ContainsFunc(next.declared.Columns, func(c *infer.Column) bool {
		return c.Name() == p.chain.TimeColumn && c.Type.Kind == columnar.Timestamp
	})
	if p.chain.Timed && p.source.Time != nil && next.chain.TimeColumn != p.chain.TimeColumn && p.chain.TimeColumn != "" && !stillTime { // that would be another question
		return nil, nil, errKeepGuess
	}
	if whole = whole.with(&next); whole.selection != nil {
		if err := whole.build(); err != nil {
			return nil, nil, refuse(err)
		}
	}
	return whole, changed, nil
}
