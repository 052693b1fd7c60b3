package infer

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// Kind is what a Finding is about. A query shows only the findings that concern its answer.
type Kind uint8

// The kinds of Finding.
const (
	General      Kind = iota
	StrayValues       // some values keep a column from having a better type
	BothMarks         // a column's numbers have both decimal marks
	ChosenTime        // how the event time is chosen or read
	PossibleTime      // a column may hold times, but is not read so
	UnknownZone
	PlainText // no format fits the lines
	LeftOutTotals
	PipelineOption // only a pipeline file can follow the remedy
)

// Finding is a choice of the guess that the user should check. It becomes a sentence last, in the terms of a pipeline
// file, of flags or of SQL. No code searches that sentence, since it quotes the user's names and values.
type Finding struct {
	Kind   Kind
	Column string // set if the finding matters only where that column is used

	remedy remedy
	value  string // what the remedy names
	format string // of the fact; {time} stands for the term for the event time
	args   []any
}

// remedy is the advice that follows a fact. query defaults to pipeline, and sql to query. In each, $ stands for the
// finding's value, and {name argument} for a parameter of the query.
type remedy struct{ pipeline, query, sql string }

const stripSymbols = "; if the point is their decimal mark, regexp_replace(…, '[^0-9.-]', '', 'g')::numeric gives the numbers"

// The remedies for the format.
var (
	chooseFormat = remedy{query: "; to choose, add {input-format FORMAT} or {delimiter CHARACTER}"}
	nameEncoding = remedy{pipeline: "; name the encoding, as in encoding: windows-1252", query: "; name the encoding, as in {input-option encoding=windows-1252}"}
	takeHeader   = remedy{pipeline: "; rename column1 and the others", query: ", so they are column1, column2 and so on; if the first line has them, add {header }"}
	takeNoHeader = remedy{pipeline: "; if so, set header: false", query: "; if so, add {header false}"}
	otherEnd     = remedy{pipeline: ", the alternative is extra_field: $", query: ", the alternative is {input-option extra_field=$}"}
	readSkipped  = remedy{query: ", unless the query has {schema string}"}
	noPadding    = remedy{pipeline: "; the alternative is null_padding: false", query: "; the alternative is {input-option null_padding=false}"}
	otherMark    = remedy{pipeline: `, the alternative is "$"`, query: ", the alternative is {input-option decimal=$}"}
	otherLayout  = remedy{pipeline: `, the alternative is time_format: "$"`, query: ", the alternative is {input-option time_format=$}"}
	chooseMark   = remedy{query: "; to skip the rows with the rarer one, name the other, as in {input-option decimal=,}"}
	countTotals  = remedy{query: "; to count them, add {input-option totals=false}"}
	guessTotals  = remedy{pipeline: "; if such rows hold totals, filter them out", query: "; if such rows hold totals, add {input-option totals=true}"}
)

// The remedies for a column.
var (
	seeNumbers   = remedy{pipeline: "; see millrace list $", sql: stripSymbols}
	seeLayouts   = remedy{pipeline: "; see millrace list parse_time", sql: "; convert it with to_timestamp"}
	convertJSON  = remedy{pipeline: "; convert it with string(), int() or float()", sql: "; convert it with #>> '{}' or a cast"}
	declareScale = remedy{pipeline: "; if so, declare it, as in decimal(2)", query: "; if so, add {schema decimal(2)}"}
	declareText  = remedy{pipeline: "; if they are labels, declare it string", query: "; if they are labels, add {schema string}"}
	declareJSON  = remedy{
		pipeline: "; if they are labels, declare it json and read it with string()",
		query:    "; if they are labels, add {schema json} and read it with string()",
		sql:      "; if they are labels, add {schema json} and read it with #>> '{}'",
	}
	declareNull = remedy{
		pipeline: "; if that means no value, add it to the format's nulls and declare a number",
		query:    "; if that means no value, try(float(…)) gives the numbers, and null for the rest",
		sql:      "; if that means no value, TRY_CAST(… AS numeric) gives the numbers, and null for the rest",
	}
)

// The remedies for the event time. Some end a sentence that the fact has begun.
var (
	chooseTime  = remedy{pipeline: "; see event_time", query: "; choose with {time COLUMN}"}
	correctTime = remedy{pipeline: "; see event_time", query: "; if that is wrong, add {time EXPRESSION}"}
	checkLayout = remedy{pipeline: `; check the layout "$" in event_time`, query: `; if the times are wrong, replace the layout "$" with {time EXPRESSION}`}
	asTime      = remedy{pipeline: ", which can be event_time.expr", query: ", which you can give as {time EXPRESSION}"}
	onlyDate    = remedy{pipeline: ", use $ instead", query: ", choose the date with {time COLUMN}"}
	inTime      = remedy{pipeline: " in event_time", query: " with {time EXPRESSION}"}
	inTimeExpr  = remedy{pipeline: " in event_time.expr; see millrace list parse_time", query: " with {time EXPRESSION}; see millrace list parse_time"}
	setZone     = remedy{pipeline: " set zone", query: " add {zone ZONE}"}
)

var placeholder = regexp.MustCompile(`\$|\{([a-z-]+) ([^}]*)\}`)

// String returns the sentence for a pipeline file.
func (f Finding) String() string {
	return f.fact("event time") + strings.ReplaceAll(f.remedy.pipeline, "$", f.value)
}

// Fact returns the sentence for a query, without the remedy.
func (f Finding) Fact() string { return f.fact("time") }

// ForQuery returns the sentence for a query. spell writes one of its parameters.
func (f Finding) ForQuery(sql bool, spell func(name, value string) string) string {
	advice := cmp.Or(f.remedy.query, f.remedy.pipeline)
	if sql {
		advice = cmp.Or(f.remedy.sql, advice)
	}
	return f.Fact() + placeholder.ReplaceAllStringFunc(advice, func(text string) string {
		switch m := placeholder.FindStringSubmatch(text); m[1] {
		case "":
			return f.value
		case "schema":
			return spell(m[1], cmp.Or(f.Column, f.value)+": "+m[2])
		default:
			return spell(m[1], strings.ReplaceAll(m[2], "$", f.value))
		}
	})
}

func (f Finding) fact(time string) string {
	return fmt.Sprintf(strings.ReplaceAll(f.format, "{time}", time), f.args...)
}

// that returns f with its fact.
func (f Finding) that(format string, args ...any) Finding {
	f.format, f.args = format, args
	return f
}

// Notes returns the findings as sentences for a pipeline file.
func (s *Source) Notes() (notes []string) {
	for _, f := range s.Findings {
		notes = append(notes, f.String())
	}
	return notes
}

func (s *Source) note(f Finding, format string, args ...any) {
	s.Findings = append(s.Findings, f.that(format, args...))
}
