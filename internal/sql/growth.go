package sql

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

// State that is kept by key is bounded if the keys are, as users and shops mostly are. Two kinds of key never end, and get
// a note: times, and those by which a stream is deduplicated.

// never is the value of expire that keeps all keys on purpose.
const never = "never"

// unendingFields are those of extract that do not repeat.
var unendingFields = []string{"epoch", "year", "isoyear"}

// isEndless reports whether the rows become ever more.
func (r *rows) isEndless() bool { return !r.Bounded && r.isStream() || r.grows }

func (e *emitter) expires() bool {
	return e.options.Expire.Code != "" && e.options.Expire.Code != never
}

// isDated reports whether x gets ever new values as time passes. A day does, and a day of the week does not.
func (e *emitter) isDated(r *rows, x *expr) bool {
	if isConstant(x) || x.Kind == syntax.Row {
		return false
	}
	env := e.env(r)
	env.Note = nil
	v, err := env.Expr(x)
	switch kind := v.Type.Kind; {
	case kind == columnar.Timestamp, kind == columnar.Date:
		return true
	case err != nil, kind == columnar.Bool, v.Type.Interval, isOperator(x, "%"), isOperator(x, "-") && len(x.Args) == 2 && !isConstant(x.Args[1]):
		return false
	case x.Kind == syntax.Column:
		return r.columns[x.ID].dated
	case x.Kind == syntax.Call && len(x.Args) == 2 && (x.Text == "extract" || x.Text == "date_part"):
		return slices.Contains(unendingFields, strings.ToLower(x.Args[0].Text)) && e.isDated(r, x.Args[1])
	case x.Kind == syntax.Call && len(x.Args) == 2 && x.Text == "to_char":
		return strings.Contains(strings.ToUpper(x.Args[1].Text), "YY") && e.isDated(r, x.Args[0])
	case x.Kind == syntax.Call && !slices.Contains(keepingDates, x.Text), x.Kind == syntax.CaseOf:
		return false
	}
	return slices.ContainsFunc(x.Args, func(arg *expr) bool { return e.isDated(r, arg) })
}

// keepingDates lists the functions whose result is dated if an argument is.
var keepingDates = []string{"floor", "ceil", "ceiling", "round", "trunc", "div", "coalesce", "concat", "concat_ws", "format", "left", "text", "unix"}

// noteDatedKeys notes a part that keeps something of r for each value of keys, if one of them is a time.
// takesExpire says whether the part can forget keys.
func (e *emitter) noteDatedKeys(r *rows, keys []*expr, takesExpire bool) {
	if !r.isEndless() || takesExpire && e.expires() {
		return
	}
	i := slices.IndexFunc(keys, func(x *expr) bool { return e.isDated(r, x) })
	if i < 0 {
		return
	}
	hint := "bound the rows by the clock, as in WHERE at > now() - INTERVAL '7 days'"
	if takesExpire {
		hint = "set expire: 30d beside query to forget a key, and any result that it has in a table, once it is idle for that long"
	}
	if r.time != "" {
		hint = "use the windows of tumble on " + r.timeInSQL() + "; or " + hint
	}
	e.noteUnbounded(keys[i].Span, hint, "the state has an entry for every value of "+e.constants.Quote(keys[i].Span)+", so it grows for ever")
}

// deduplicates reports whether t picks each key's earliest row, or any.
func (t *top) deduplicates(e *emitter, r *rows) bool {
	over := t.rank.value.Over
	return t.rows == 1 && over.PartitionBy != nil && (over.OrderBy == nil || !over.OrderBy[0].Desc && e.isDated(r, over.OrderBy[0].Expr))
}

// noteDeduplication notes a rank that remembers every key of r.
func (e *emitter) noteDeduplication(r *rows, rank *expr) {
	if !r.isEndless() {
		return
	}
	hint := "set expire: 1h beside query to forget a key that long after its first row"
	switch order := rank.Over.OrderBy; {
	case !r.isStream() || r.time == "":
		hint = "deduplicate a source's stream by its event_time, and " + hint + r.arrivalHint()
	case rank.Text != "row_number" || len(order) > 1 || len(order) == 1 && r.nameOf(order[0].Expr) != r.time:
		hint = "write row_number, order it by " + r.timeInSQL() + " alone, and " + hint
	}
	e.noteUnbounded(rank.Span, hint, "this deduplication remembers every key, so its state grows for ever")
}

// noteTrailing notes the calls whose trailing windows keep ever more keys.
func (o *over) noteTrailing(e *emitter, r *rows) {
	for _, d := range o.calls {
		if !keepsKeys(e.trailing(r, d.value)) || e.expires() {
			continue
		}
		if t := o.limited(e, d); t != nil && t.deduplicates(e, r) {
			e.noteDeduplication(r, d.value)
		} else {
			untimed := r.clone()
			untimed.time = "" // tumble is no remedy, since its bounds would be such keys too
			e.noteDatedKeys(untimed, d.value.Over.PartitionBy, true)
		}
	}
}

func (e *emitter) noteUnbounded(at syntax.Span, hint, problem string) {
	switch {
	case e.options.Prompt:
	case e.options.Expire.Code == never:
		e.taken["expire"] = true
	default:
		e.constants.Note(syntax.Errorf(at, "state-unbounded", "%s", problem).WithHint("%s; if it may grow, set expire: never", hint))
	}
}
