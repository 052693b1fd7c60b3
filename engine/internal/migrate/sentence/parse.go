package sentence

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// Raise returns the layout that a stored sentence stands for, given the layout that its operator has now.
//
// A sentence can be ambiguous, since names and expressions stand in it unquoted, and a program's own operator could store
// any text. So an operator that has not been edited gets its present layout without any parsing.
func Raise(stored string, present statelayout.Layout) statelayout.Layout {
	whole, only := cutNarrow(stored)
	switch {
	case present.Kind != "" && whole == Of(present.Whole()):
		return present.Narrow(only)
	case stored == Of(present):
		return present
	case present.Kind == "":
		return statelayout.Layout{Format: stored}
	}
	return Parse(stored)
}

// Parse is the inverse of Of. Text that is no built-in operator's sentence becomes the Format of a layout.
func Parse(stored string) statelayout.Layout {
	whole, only := cutNarrow(stored)
	var zones []string
	if m := keyZone.FindStringSubmatch(whole); m != nil {
		whole, zones = m[1], m[2:]
	}
	for _, quotes := range []string{"\"'`", ""} { // a column's name can have a lone quote
		p := parser{rest: whole, quotes: quotes}
		l := p.layout().Narrow(only)
		l.KeyZones = zones
		if l.Kind != "" && Of(l) == stored {
			return l
		}
	}
	return statelayout.Layout{Format: stored}
}

var (
	keyZone    = regexp.MustCompile(`(?s)^(.*), keys in (\S+)$`)
	zoneSuffix = regexp.MustCompile(`(?s)^(.*) in (\S+)$`)
	frameBound = regexp.MustCompile(`^(\w+)(?: ([-+\d.e]+)([a-z]*))?(?: in (\S+))?$`)
)

func cutNarrow(stored string) (whole string, only [][]string) {
	rest, narrow := strings.CutPrefix(stored, narrowPrefix)
	d := json.NewDecoder(strings.NewReader(rest))
	if !narrow || d.Decode(&only) != nil {
		return stored, nil
	}
	return strings.TrimPrefix(rest[d.InputOffset():], " of "), only
}

// parser reads a sentence from left to right. It reports no errors, since Parse checks the result by writing it again.
type parser struct {
	rest   string
	quotes string // the characters that enclose a string
}

func (p *parser) layout() (l statelayout.Layout) {
	var in statelayout.Input
	verb, _, _ := strings.Cut(p.rest, " ")
	switch {
	case p.rest == "changes":
		return statelayout.Layout{Kind: statelayout.Changes}
	case p.rest == "gather":
		return statelayout.Layout{Kind: statelayout.Gather}
	case p.isOfProgram(verb):
		return p.program(verb)
	case p.take("join "):
		return p.join()
	case p.take("by "):
		l.Kind, in.Key = statelayout.Aggregate, p.columns("")
		l.Window = window(p.until(" compute "))
		p.calls(&l)
	case p.take("over "):
		l.Kind, in = statelayout.Over, p.input()
		in.Key, in.TableKey = p.columns(" by "), p.names(" keyed by ")
		for _, text := range p.split(p.between(" order [", "]"), ", ") {
			l.Order = append(l.Order, statelayout.Order{Expression: expression(text)})
		}
		l.Window = statelayout.Window{Kind: statelayout.Frame, From: frame(p.between(" from ", " to ")), To: frame(p.until(" compute "))}
		p.calls(&l)
	case p.take("dedup by "):
		l.Kind, in.Key = statelayout.Dedup, p.columns("")
		l.Window = statelayout.Window{Kind: statelayout.Within, Size: period(strings.TrimPrefix(p.rest, " within "))}
	case p.take("match by "):
		l.Kind = statelayout.Match
		in.Key, in.Rows = p.columns(""), p.columns(" of ")
		l.Window = statelayout.Window{Kind: statelayout.Within, Size: period(p.between(" within ", ": "))}
		l.Steps = p.steps()
	case p.take("top "):
		l, in = p.top()
	case p.take("numbered rows of "):
		l.Kind, in = statelayout.NumberedRows, p.input()
	case p.take("rows by the clock of "):
		l.Kind, in = statelayout.ClockFilter, p.input()
		in.TableKey = p.names(" by ")
		p.clockTerms(&l)
	default:
		l.Kind, in.Table = statelayout.Table, p.take("rows of a ")
		in.TableKey, in.Rows = p.names("table by "), p.columns(" of ")
		if p.take(" order ") {
			order := statelayout.Order{Expression: expression(p.rest)}
			order.Text, order.Type, _ = strings.CutLast(order.Text, ": ")
			l.Order = append(l.Order, order)
		}
	}
	l.Inputs = []statelayout.Input{in}
	return l
}

// isOfProgram reports whether the sentence is that of a program's operator, which can have a built-in verb's name.
func (p parser) isOfProgram(verb string) bool {
	if !p.take(verb + " by {") {
		return false
	}
	p.until("}")
	return p.rest == "" || p.take(" rows {") || p.take(" by {")
}

func (p *parser) program(verb string) statelayout.Layout {
	l := statelayout.Layout{Kind: statelayout.PerRow, Verb: verb, Inputs: []statelayout.Input{{Key: p.columns(verb + " by ")}}}
	if p.rest == "" {
		return l
	}
	if strings.HasPrefix(p.rest, " by ") {
		l.Inputs = append(l.Inputs, statelayout.Input{Key: p.columns(" by ")})
	}
	rows := p.between(" rows {", "}")
	l.Kind, l.ByClock = statelayout.Keyed, rows == noRows
	l.Format = strings.TrimSuffix(strings.TrimPrefix(p.rest, " state {"), "}")
	for _, c := range p.columnList(rows, "; ") {
		input := 0
		if len(l.Inputs) > 1 {
			side, name, _ := strings.Cut(c.Name, " ")
			input, c.Name = max(slices.Index(sides[:], side), 0), name
		}
		l.Inputs[input].Rows = append(l.Inputs[input].Rows, c)
	}
	for _, in := range l.Inputs {
		slices.SortFunc(in.Rows, func(a, b statelayout.Column) int { return strings.Compare(a.Name, b.Name) })
	}
	return l
}

func (p *parser) join() (l statelayout.Layout) {
	var left, right statelayout.Input
	switch {
	case p.take("all rows of streams on "):
		l.Kind = statelayout.StreamsJoin
		left.Key, right.Key = p.columns(""), p.columns(" ")
		left.Rows, right.Rows = p.columns(", of "), p.columns(" and ")
	case p.take("tables on "):
		l.Kind = statelayout.TablesJoin
		left.Key, right.Key = p.columns(""), p.columns(" ")
		if left.Many = p.take(", left by "); left.Many {
			left.TableKey = p.names("")
		}
		if right.Many = p.take(", right by ") || p.take(" and right by "); right.Many {
			right.TableKey = p.names("")
		}
		left.Rows, right.Rows = p.columns(", of "), p.columns(" and ")
		right.Table = !p.takeEnd(", right is a stream")
		left.Table = !p.takeEnd(", left is a stream")
	default:
		left.Key, l.ByCommit = p.columns(""), p.takeEnd(", as of the commit")
		right = p.joinedWith(&l)
	}
	if p.take(", keep ") {
		l.Keep = p.until(", where ")
		l.Where = expression(p.until(", "))
		for _, part := range p.split(p.rest, ", ") {
			right.InWhere = append(right.InWhere, strings.TrimSuffix(part, " of the right"))
		}
	}
	l.Inputs = []statelayout.Input{left, right}
	return l
}

// joinedWith reads the second input of a join whose first is a stream.
func (p *parser) joinedWith(l *statelayout.Layout) (in statelayout.Input) {
	switch {
	case p.take(" with the latest rows of a table of "):
		l.Kind, in.Rows = statelayout.LatestJoin, p.columns("")
	case p.take(" as of the event time with a table of "):
		l.Kind, in.Rows = statelayout.AsOfJoin, p.columns("")
	case p.take(" with the rows by "):
		l.Kind = statelayout.IndexedJoin
		in.Key, in.TableKey = p.columns(""), p.names(" of a table by ")
		in.Rows, in.Partition = p.columns(" of "), p.columns(", partitioned by ")
		in.Changes, l.Lookup = p.take(", reads changes: true"), p.takeEnd(", lookup: true")
	default:
		l.Kind, in.Key = statelayout.IntervalJoin, p.columns(" ")
		l.Window = statelayout.Window{Kind: statelayout.Interval, Before: period(p.between(" on ", " before and ")), After: period(p.until(" after"))}
	}
	return in
}

func (p *parser) top() (l statelayout.Layout, in statelayout.Input) {
	l.Kind = statelayout.Top
	l.Limit, _ = strconv.Atoi(p.until(" "))
	l.Ties, in.Key = p.take("with ties "), p.columns("by ")
	in.Rows = p.columns(" of ")
	l.Window = window(p.until(" order "))
	for _, text := range p.split(p.until(", keyed by "), ", ") {
		l.Order = append(l.Order, statelayout.Order{Text: text})
	}
	in.TableKey, in.Table = p.names(""), p.takeEnd(allRows)
	return l, in
}

func (p *parser) steps() (steps []statelayout.Step) {
	for _, text := range p.split(p.rest, ", ") {
		q := parser{text, p.quotes}
		s := statelayout.Step{Absent: q.take("no ")}
		if s.Absent {
			s.Name = q.rest
		} else {
			s.Times, _ = strconv.Atoi(q.until(" "))
			s.Name, s.Kept = q.until(" "), q.columns("")
		}
		steps = append(steps, s)
	}
	return steps
}

func (p *parser) clockTerms(l *statelayout.Layout) {
	terms, shifts, _ := strings.CutLast(strings.TrimPrefix(p.rest, " where "), " shifted by ")
	terms, l.Zone = cutZone(terms)
	for _, shift := range slices.Backward(strings.Split(shifts, ", ")) {
		until, once := p.split(terms, " until "), p.split(terms, " once ")
		if len(until)+len(once) < 3 {
			return
		}
		text, word := until[len(until)-1], " until "
		if last := once[len(once)-1]; len(last) < len(text) {
			text, word = last, " once "
		}
		terms = strings.TrimSuffix(terms, word+text)
		b := statelayout.ClockBound{Enters: word == " once "}
		b.Clock, text, _ = strings.Cut(text, " passes ")
		b.Value.Text, b.Value.Exact = strings.CutSuffix(text, exactSuffix)
		b.Shift, _ = strconv.ParseInt(shift, 10, 64)
		l.Bounds = slices.Insert(l.Bounds, 0, b)
	}
	l.Where.Text, l.Where.Exact = strings.CutSuffix(terms, exactSuffix)
}

// calls reads the rest of the sentence, which follows the word "compute".
func (p *parser) calls(l *statelayout.Layout) {
	p.rest, l.Zone = cutZone(p.rest)
	for _, text := range p.split(p.rest, ", ") {
		q := parser{text, p.quotes}
		c := statelayout.Call{Tried: q.takeEnd(" tried"), OfTable: q.takeEnd(" of a table")}
		for _, rule := range []string{"masked", "accepted"} {
			if q.takeEnd(" #" + rule) {
				c.Late = rule
			}
		}
		c.Function = q.until("(")
		for _, arg := range p.split(q.until(")"), ", ") {
			c.Args = append(c.Args, p.argument(arg))
		}
		c.Where = strings.TrimPrefix(q.until(" keeping {"), " where ")
		keeping, has := strings.CutSuffix(q.rest, "}")
		if c.Function == "collect" || c.Function == "collect_distinct" {
			c.Excerpt = strings.Fields(keeping)
		} else if has {
			c.Accumulator.Custom = true
			c.Accumulator.Format, c.Accumulator.FieldOrder, _ = strings.Cut(keeping, fieldOrder)
		}
		l.Calls = append(l.Calls, c)
	}
}

func (p *parser) argument(text string) statelayout.Argument {
	parts := p.split(text, ": ")
	if len(parts) > 1 {
		last := parts[len(parts)-1]
		if typ, nullable := strings.CutSuffix(last, "|null"); isType(typ) {
			return statelayout.Argument{Text: strings.TrimSuffix(text, ": "+last), Type: typ, Nullable: nullable}
		}
	}
	return statelayout.Argument{Text: text}
}

func (p *parser) input() statelayout.Input {
	return statelayout.Input{Table: p.take("a table ") || !p.take("a stream "), Rows: p.columns("")}
}

// columns reads a list in braces, if it follows the given words.
func (p *parser) columns(after string) []statelayout.Column {
	return p.columnList(p.between(after+"{", "}"), ", ")
}

func (p *parser) names(after string) []string { return p.split(p.between(after+"{", "}"), ", ") }

func (p *parser) columnList(list, separator string) (columns []statelayout.Column) {
	pending := "" // the first part of a name that has the separator
	for _, text := range p.split(list, separator) {
		c, ok := p.column(pending + text)
		pending += text + separator
		if ok {
			columns, pending = append(columns, c), ""
		}
	}
	return columns
}

// column reads "name: type", where the name can have a colon too.
func (p *parser) column(text string) (_ statelayout.Column, ok bool) {
	for q := (parser{text, p.quotes}); q.rest != ""; {
		q.until(": ")
		c := statelayout.Column{Name: strings.TrimSuffix(text, ": "+q.rest)}
		switch after := q; {
		case isType(after.peek(" = ")):
			c.Type = after.until(" = ")
			c.Formula = expression(after.rest)
			return c, true
		case strings.HasPrefix(q.rest, "{"):
			c.Members = after.columns("")
			return c, true
		}
	}
	return statelayout.Column{}, false
}

func isType(text string) bool {
	_, err := columnar.ParseType(text)
	return err == nil
}

func expression(text string) (e statelayout.Expression) {
	text, e.Zone = cutZone(text)
	e.Text, e.Exact = strings.CutSuffix(text, exactSuffix)
	return e
}

func cutZone(text string) (before, zone string) {
	if m := zoneSuffix.FindStringSubmatch(text); m != nil {
		if _, err := calendar.Zone(m[2]); err == nil {
			return m[1], m[2]
		}
	}
	return text, ""
}

func window(text string) (w statelayout.Window) {
	text, w.Corrected = strings.CutPrefix(strings.TrimSpace(text), "corrected ")
	kind, rest, _ := strings.Cut(text, " ")
	first, second, _ := strings.Cut(rest, " by ")
	switch rows, byRows := strings.CutSuffix(rest, " rows"); {
	case kind == "tumbling":
		w.Kind, w.Grid = statelayout.Tumbling, grid(rest)
	case kind == "hopping":
		w.Kind = statelayout.Hopping
		w.Size, w.Grid = period(first), grid(second)
	case kind == "cumulative":
		w.Kind = statelayout.Cumulative
		w.Grid, w.Step = grid(first), grid(second)
	case kind == "session":
		w.Kind, w.Size = statelayout.Session, period(rest)
	case text == "windows of the input":
		w.Kind = statelayout.OfInput
	case text == "next":
		w.Kind = statelayout.Next
	case text == "last unlimited":
		w.Kind = statelayout.Unlimited
	case byRows:
		w.Kind = statelayout.LastRows
		w.Rows, _ = strconv.ParseInt(rows, 10, 64)
	case kind == "last":
		w.Kind, w.Size = statelayout.Last, period(rest)
	}
	return w
}

func grid(text string) statelayout.Grid {
	text, zone, _ := strings.Cut(text, " zone ")
	length, offset, _ := strings.Cut(text, " offset ")
	return statelayout.Grid{Length: period(length), Offset: period(offset), Zone: zone}
}

func period(text string) statelayout.Period {
	if d, err := time.ParseDuration(text); err == nil {
		return statelayout.Micros(d.Microseconds())
	}
	p, _ := calendar.ParsePeriod(text)
	return statelayout.PeriodOf(p)
}

func frame(text string) statelayout.FrameBound {
	m := frameBound.FindStringSubmatch(text)
	if m == nil {
		return statelayout.FrameBound{}
	}
	return statelayout.FrameBound{Unit: m[1], Distance: m[2], Period: calendar.Unit(m[3]), Zone: m[4]}
}

func (p *parser) take(prefix string) (found bool) {
	p.rest, found = strings.CutPrefix(p.rest, prefix)
	return found
}

func (p *parser) takeEnd(suffix string) (found bool) {
	p.rest, found = strings.CutSuffix(p.rest, suffix)
	return found
}

// between reads the text from open to end, if the rest begins with open.
func (p *parser) between(open, end string) string {
	if !p.take(open) {
		return ""
	}
	return p.until(end)
}

// until reads the result of peek, and the separator.
func (p *parser) until(separator string) string {
	text := p.peek(separator)
	p.rest = strings.TrimPrefix(p.rest[len(text):], separator)
	return text
}

// peek returns the text before the first separator outside of brackets and quotes, or all if there is none.
func (p *parser) peek(separator string) string {
	var quote byte
	depth := 0
	for i := 0; i < len(p.rest); i++ {
		switch c := p.rest[i]; {
		case quote != 0 && quote != '`' && c == '\\':
			i++
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case depth == 0 && strings.HasPrefix(p.rest[i:], separator):
			return p.rest[:i]
		case strings.IndexByte(p.quotes, c) >= 0:
			quote = c
		case c == '(' || c == '[' || c == '{':
			depth++
		case c == ')' || c == ']' || c == '}':
			depth--
		}
	}
	return p.rest
}

func (p *parser) split(text, separator string) (parts []string) {
	for q := (parser{text, p.quotes}); q.rest != ""; {
		parts = append(parts, q.until(separator))
	}
	return parts
}
