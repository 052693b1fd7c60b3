package ask

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/text/yamltext"
	"github.com/millrace/millrace/operators/columnar"
)

// selectText returns the pipeline file for a SELECT.
func (p *Plan) selectText(toTopic, keepRows bool) string {
	var sources, operators strings.Builder
	var names []string
	for _, in := range p.inputs() {
		p.writeInput(&sources, &operators, in)
		names = append(names, in.name)
	}
	name := withChecksum(strings.Join(names, "_"), p.q.SQL, p.q.Schema, p.q.Zone, p.q.Records, operators.String())
	fmt.Fprintf(&operators, "  %s:\n", p.name)
	query := blockText(p.rewritten())
	if keepRows {
		operators.WriteString("    sql:\n      keep_rows: true # the state grows with every row of the input\n" + yamltext.Indent("query: "+query, 6))
	} else {
		operators.WriteString(yamltext.Indent("sql: "+query, 4))
	}
	unsorted := ""
	if p.sql.tree.Query.OrderBy != nil || p.q.Limit != "" {
		unsorted = "  # A pipeline's results have no order, and only the LIMIT in the SQL. Sort and cut them when you query its sink.\n"
	}
	return p.fileText(name, sources.String(), operators.String(), sinkText(name, p.name, unsorted, toTopic))
}

// writeInput writes an input's source and steps. The last of them has the input's name, and the others a hyphen, which no input has.
func (p *Plan) writeInput(sources, operators *strings.Builder, in *Plan) {
	w := pipelineWriter{Plan: in, last: in.name}
	if column := p.windowTime(in); column != nil {
		w.Plan = new(*in)
		w.chain = new(*in.chain)
		w.chain.TimeColumn, w.chain.Time = column.Name(), column.Ref()
		w.timed = true
	}
	steps := slices.DeleteFunc(slices.Clone(in.chain.Steps), func(s question.Step) bool { return s.Verb == "" || s.Verb == "table" })
	if len(steps) > 0 {
		w.last += "-source"
	}
	fmt.Fprintf(sources, "  %s:\n%s", yamltext.Key(w.last), yamltext.Indent(w.sourceText(), 4))
	for i, s := range steps {
		s.Name = in.name + "-" + s.Name
		if i == len(steps)-1 {
			s.Name = in.name
		}
		w.step(s)
	}
	operators.WriteString(w.operators.String())
}

// windowTime returns the column of an input by which the statement makes windows, or nil.
func (p *Plan) windowTime(in *Plan) *infer.Column {
	columns := slices.Clone(in.declared.Columns)
	for _, part := range in.declared.Record {
		if part.Value == "time" {
			columns = append(columns, &infer.Column{Path: []string{part.Name}, Type: columnar.Type{Kind: columnar.Timestamp}})
		}
	}
	for _, w := range p.sql.windows {
		if name, direct := p.selection.reads[w.Input.Source]; direct && name != in.name {
			continue
		}
		for _, c := range columns {
			if c.Type.Kind == columnar.Timestamp && strings.EqualFold(c.Path[len(c.Path)-1], w.Time.Path[len(w.Time.Path)-1].Name) {
				return c
			}
		}
	}
	return nil
}

// rewritten returns the statement with the names of its inputs' nodes, and without an ORDER BY that only sorts.
func (p *Plan) rewritten() string {
	return p.respelled(p.sql.finalSort(), func(source *syntax.Source) string {
		if name := p.selection.reads[source]; name != source.Name || source.Literal {
			return identifier(name)
		}
		return ""
	})
}

// respelled returns the statement without a part, and with each source as spell returns it, unless that is "".
func (p *Plan) respelled(cut syntax.Span, spell func(*syntax.Source) string) string {
	text := slices.Delete([]rune(p.q.SQL), cut.From, cut.To)
	for _, source := range slices.Backward(p.sql.Sources()) {
		spelled := spell(source)
		if spelled == "" || cut.From <= source.From && source.To <= cut.To {
			continue
		}
		if table := p.sql.bare[source]; table != nil && table.As.Name != "" {
			spelled += " AS " + identifier(table.As.Name)
		}
		if !unicode.IsSpace(text[source.From-1]) && text[source.From-1] != '(' {
			spelled = " " + spelled
		}
		if source.To < len(text) && !unicode.IsSpace(text[source.To]) && !strings.ContainsRune(",);", text[source.To]) {
			spelled += " "
		}
		text = slices.Replace(text, source.From, source.To, []rune(spelled)...)
	}
	return strings.TrimSpace(string(text))
}

// finalSort returns the outermost ORDER BY if it chooses no rows, and otherwise an empty span.
func (s *Statement) finalSort() syntax.Span {
	text, q := []rune(s.tree.Text), s.tree.Query
	if q.OrderBy == nil || q.Limit != nil || q.Offset != nil || q.Select != nil && q.Select.DistinctOn != nil {
		return syntax.Span{}
	}
	for to := q.To; to > q.OrderAt.To; to-- { // the query's span includes any parentheses around it
		if to < q.To && text[to] != ')' {
			continue
		}
		if _, err := syntax.Parse(string(text[:q.OrderAt.From])+string(text[to:]), nil); err == nil {
			return syntax.Span{From: q.OrderAt.From, To: to}
		}
	}
	return syntax.Span{}
}

var plainIdentifier = regexp.MustCompile(`^\w+$`)

// identifier returns a name in quotes, unless the parser takes it without.
func identifier(name string) string {
	if s, err := syntax.Parse("SELECT 1 FROM "+name+" AS "+name, nil); err == nil && len(s.Inputs) == 1 && plainIdentifier.MatchString(name) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// blockText returns text as a YAML value in which no variable is substituted. It keeps the lines if it can.
func blockText(text string) string {
	quoted := yamltext.Scalar(text)
	escaped, err := strconv.Unquote(quoted)
	if err != nil || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) && r != '\n' && r != '\t' }) {
		return quoted + "\n"
	}
	return "|\n" + yamltext.Indent(escaped+"\n", 2)
}
