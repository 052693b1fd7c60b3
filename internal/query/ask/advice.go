package ask

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/query/held"
	"github.com/millrace/millrace/internal/query/question"
)

// RaiseMemory is the remedy for rows that do not fit in memory.
const RaiseMemory = "raise --query-memory"

// Advice is what a query's inputs add to the message of a limit that it has reached.
type Advice struct {
	Causes   []string
	Remedies []string // only those that apply, the cheapest first
}

// With returns the causes and the remedies as a sentence, which ends with more remedies.
func (a Advice) With(more ...string) string {
	a.Remedies = slices.Clone(a.Remedies)
	a.suggest(more...)
	if last := len(a.Remedies) - 1; last > 0 {
		a.Remedies[last] = "or " + a.Remedies[last]
	}
	return strings.Join(append(slices.Clone(a.Causes), strings.Join(a.Remedies, ", ")), "; ")
}

func (a *Advice) suggest(remedies ...string) {
	for _, remedy := range remedies {
		if remedy != "" && !slices.Contains(a.Remedies, remedy) {
			a.Remedies = append(a.Remedies, remedy)
		}
	}
}

// advice returns the ways to read less of the query's topics.
func (p *Plan) advice() (a Advice) {
	for _, in := range p.inputs() {
		switch t := in.topic; {
		case t == nil:
		case t.loading:
			a.Causes = append(a.Causes, fmt.Sprintf("the rows of %s were still being loaded", in.q.Source))
			a.suggest("ask again to continue the load", in.timeRemedy())
		case t.tooLarge:
			a.Causes = append(a.Causes, in.tooLargeText())
			a.suggest(in.timeRemedy(), in.keyRemedy(), in.getRemedy(), RaiseMemory, in.windowRemedy(), "copy the rows to a database with a postgres sink")
		case t.sink == nil:
			a.suggest(in.timeRemedy(), in.keyRemedy(), "aggregate the topic in a pipeline and query its sink")
		default:
			a.suggest(in.timeRemedy(), in.keyRemedy())
		}
	}
	return a
}

// giveAdvice calls Env.Advise.
func (p *Plan) giveAdvice() {
	if p.env.Advise != nil {
		p.env.Advise(p.advice())
	}
}

// readsLog reports whether some input is a topic whose rows are not held.
func (p *Plan) readsLog() bool {
	return slices.ContainsFunc(p.inputs(), func(in *Plan) bool { return in.topic != nil && !in.topic.holds })
}

// noteTooLarge records that the rows which the query needs of a sink do not fit in Env.Memory.
func (p *Plan) noteTooLarge() {
	p.topic.tooLarge = true
	var a Advice
	a.suggest(p.timeRemedy(), RaiseMemory)
	p.notef("%s, so each such query reads the topic; %s", p.tooLargeText(), a.With())
}

func (p *Plan) tooLargeText() string {
	text := fmt.Sprintf("the rows that the query needs of %s do not fit in memory", p.q.Source)
	rows, unit := p.env.Memory.RowsThatFit(p.topic.name), int64(1)
	if rows == 0 {
		return text
	}
	for rows/unit >= 100 { // two digits, rounded down
		unit *= 10
	}
	return fmt.Sprintf("%s, which holds about %d of them", text, rows/unit*unit)
}

// timeRemedy returns "" unless a range of time makes the query read or hold less.
func (p *Plan) timeRemedy() string {
	const byParameters = "shorten the range with from"
	t := p.topic
	if !t.holds && !t.tooLarge { // only the parameter seeks
		switch {
		case p.env.Session != nil || p.several || !p.canSeek():
			return ""
		case p.promisesSkew() || p.goesByRecordTime():
			return byParameters
		}
		return byParameters + " and add skew (how far a row's time can be from its record's)"
	}
	switch column, timed := held.TimeColumn(t.description); {
	case !timed:
		return ""
	case p.sql != nil && len(p.sql.Sources()) > 1:
		return "begin WHERE with a short range of " + column.Name + " for each table in FROM"
	case p.sql != nil:
		return "begin WHERE with a short range of " + column.Name
	case p.q.Time != "" && p.q.Time != column.Name:
		return "begin where with a short range of " + column.Name
	}
	return byParameters
}

// keyRemedy returns "" unless a keyFilter could drop more than it does. That filter must still read every record.
func (p *Plan) keyRemedy() string {
	t := p.topic
	names := p.declared.Key
	if t.sink != nil && names != nil {
		names = t.sink.Key
	} else if p.isKeyedByRecords() {
		names = []string{p.declared.FreeName(question.RecordPrefix + "key")}
	}
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.Contains(p.filteredBy, name) || t.sink != nil && name == t.sink.Time
	})
	var offsets int64
	for tp, end := range t.ends {
		offsets += max(end-t.from[tp], 0)
	}
	switch {
	case len(names) == 0 || t.holds || p.env.MaxRecords > 0 && offsets > p.env.MaxRecords:
		return ""
	case p.sql != nil:
		return "begin WHERE with a condition on " + strings.Join(names, " or ")
	}
	return "begin where with a condition on " + strings.Join(names, " or ")
}

// getRemedy returns "" unless the query asks for some keys of a table that the pipeline serves. Of windows it serves only the open ones.
func (p *Plan) getRemedy() string {
	if sink := p.sink(); !sink.Table || sink.Windows != "" || sink.Bounded || p.filteredBy == nil {
		return ""
	}
	return fmt.Sprintf("read one key with millrace pipeline get %s %s KEY", p.topic.outputs.Pipeline, p.sink().Name)
}

func (p *Plan) windowRemedy() string {
	if sink := p.sink(); sink.Step == "" && !sink.Lineage[sink.Time].Grouped {
		return ""
	}
	return "give the pipeline a sink with longer windows"
}
