package dsl

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// errPlanned ends the planning of a chart's SELECT once its columns are known.
var errPlanned = errors.New("the query is valid")

// chartClauses pairs each key whose place sql takes with what to write instead.
var chartClauses = [][2]string{
	{"from", "FROM"}, {"where", "WHERE"}, {"window", "GROUP BY with date_trunc"}, {"compute", "the select list"},
	{"having", "HAVING"}, {"order", "ORDER BY"}, {"limit", "LIMIT"},
}

// plainSink matches the names that still qualify columns if they are written 'PIPELINE:NAME'.
var plainSink = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9]*(_[A-Za-z0-9]+)*$`)

// selectChart completes a chart that has sql.
func (r *reader) selectChart(c *chartDraft) *spec.Error {
	for _, clause := range chartClauses {
		if c.Get(clause[0]).Set {
			return c.errorf(clause[0], "remove it, and use "+clause[1], "a chart with sql has no %s", clause[0])
		}
	}
	statement, err := syntax.Parse(c.Get("sql").Text, nil)
	if err != nil {
		return c.locateInSQL(err)
	}
	prompt := &sql.Prompt{Statement: statement, Inputs: map[*syntax.Source]string{}, Now: time.Now()}
	if err := cmp.Or(r.resolveSinks(c, prompt), c.checkSinks()); err != nil {
		return err
	}
	if c.Topics != nil {
		c.limitRows(statement.Query.Limit != nil)
		return cmp.Or(c.checkCopyTime(), c.checkAxes())
	}
	c.use(r.graph, r.sinks[c.Sinks[0]].Node)
	if _, err := question.Check(question.Query{Time: c.query.Time}, c.in, nil, c.rows.Time, r.catalog.Operators); err != nil {
		return c.locate(err)
	}
	answer, key, err := r.planSelect(c.Sinks, prompt)
	if err != nil {
		return c.locateInSQL(err)
	}
	for _, note := range prompt.Result.Notes {
		if note.Rule != "sql-row-id" { // a chart does not show that column
			r.warnOfChart(note.Rule, c.locateInSQL(note))
		}
	}
	c.limitRows(prompt.Result.Limit >= 0)
	return cmp.Or(c.chooseColumns(answer, key), c.checkValues(answer))
}

// limitRows sets how many rows the chart asks for. limited is set if its statement says that.
func (c *chartDraft) limitRows(limited bool) {
	switch {
	case c.Show == showNumber:
		c.query.Limit = "2" // so that it can say if there is more than one row
	case c.Show != showLine && !limited:
		c.query.Limit = fmt.Sprint(ChartRows)
	}
}

// resolveSinks sets the chart's sinks, the prompt's inputs, and SQL that names the sinks as any query does.
func (r *reader) resolveSinks(c *chartDraft, prompt *sql.Prompt) *spec.Error {
	text := []rune(prompt.Statement.Text)
	written := map[*Node]string{}
	for _, source := range slices.Backward(prompt.Statement.Inputs) {
		name := strings.TrimPrefix(source.Name, r.graph.Name+":")
		if !source.Quoted && !source.Literal {
			name = spelling(spelling(name, r.byName), r.sinks)
		}
		sink, err := r.chartSink(c, name)
		if err != nil && (r.readsCopy(c, source.Name) || !source.Quoted && r.readsCopy(c, strings.ToLower(source.Name))) {
			continue
		}
		if other := written[sink]; other != "" && other != name {
			err = c.errorf("sql", "write the same name in both places", "%s and %s are the same sink", name, other)
		}
		if err != nil {
			err.Pos = c.Get("sql").At(source.From)
			return err
		}
		written[sink] = name
		c.Sinks = distinct(append(c.Sinks, sink.Name))
		prompt.Inputs[source] = standIn(slices.Index(c.Sinks, sink.Name))
		quote := `"`
		if plainSink.MatchString(name) {
			quote = "'"
		}
		text = slices.Replace(text, source.From, source.To, []rune(quote+r.graph.Name+":"+name+quote)...)
		source.Name, source.Literal = name, false // it qualifies the columns
	}
	c.query.SQL = string(text)
	return nil
}

// checkSinks refuses a SELECT of no sink, and a range that could mean the times of several.
func (c *chartDraft) checkSinks() *spec.Error {
	count := len(c.Sinks) + len(c.Topics)
	if count == 0 {
		return c.errorf("sql", "name a topic sink in FROM", "the query reads no sink")
	}
	for _, key := range []string{"last", "time", "compare"} {
		if c.Get(key).Set && count > 1 {
			return c.errorf(key, "remove it, and compare a time with now() - INTERVAL '1 day' in WHERE", "%s needs a single sink, but the query reads %d", key, count)
		}
	}
	return nil
}

// standIn names the source that stands for one of a chart's sinks.
func standIn(i int) string { return fmt.Sprint("sink", i) }

// planSelect returns the columns of a query of sinks, and those that identify a row. It plans the query in a pipeline
// of its own, so that the file's graph stays as it is.
func (r *reader) planSelect(sinks []string, prompt *sql.Prompt) (answer *columnar.Schema, key []string, err error) {
	text := fmt.Appendf(nil, "pipeline: chart\nzone: %q\nsources:\n", r.graph.Zone)
	rows := map[string]*operators.Plan{}
	for i, name := range sinks {
		text = fmt.Appendf(text, "  %s: {topic: {name: %[1]s, end: latest}, schema: {n: int64}}\n", standIn(i))
		rows[standIn(i)] = r.rowsOfSink(r.sinks[name].Node, prompt.Statement.Text)
	}
	then := func(from Edge, table *operators.Table, _ bool) ([]*Node, error) {
		if prompt.Result == nil {
			return []*Node{{Name: "query:" + from.From.Name, Op: rows[from.From.Name]}}, nil
		}
		if table != nil {
			key = table.Key
		}
		columns := from.Schema().Columns
		for _, name := range prompt.Result.Hidden { // they come last
			columns = columns[:len(columns)-len(from.Schema().Find(name))]
		}
		answer, _ = columnar.NewSchema(columns...) // a part of a valid one
		return nil, errPlanned
	}
	_, err = ParseUpTo(r.name, text, r.catalog, UpTo{From: "query", SQL: prompt, Source: func(*Node) error { return nil }, Then: then})
	if !errors.Is(err, errPlanned) {
		return nil, nil, err
	}
	return answer, key, nil
}

// rowsOfSink describes what a statement reads from a sink's topic. The plan cannot run.
func (r *reader) rowsOfSink(sink *Node, statement string) *operators.Plan {
	columns := slices.Clone(sink.Schema.Columns)
	for _, part := range question.RecordColumns {
		if strings.Contains(strings.ToLower(statement), part.Name) && sink.Schema.Find(part.Name) == nil {
			columns = append(columns, part)
		}
	}
	p := &operators.Plan{Columns: [][]string{{}}}
	p.Output, _ = columnar.NewSchema(columns...) // the added names are free
	if key := r.graph.Results(sink).Key; key != nil {
		p.Table = &operators.Table{Key: key}
	}
	return p
}

// chooseColumns sets the axes that the file omits. A line runs along the first time, the numbers outside the key
// are the values, and the other columns name the lines or bars.
func (c *chartDraft) chooseColumns(answer *columnar.Schema, key []string) *spec.Error {
	for _, param := range []string{"y", "by"} {
		for _, name := range texts(c.Get(param).Names) {
			if answer.Index(name) < 0 {
				return c.errorf(param, spec.DidYouMean(name, answer.Names()), "the query has no column %q", name)
			}
		}
	}
	var values, names []string
	for _, column := range answer.Columns {
		isTime := column.Type.Kind == columnar.Timestamp || column.Type.Kind == columnar.Date
		switch {
		case slices.Contains(c.By, column.Name) || slices.Contains(c.Y, column.Name):
		case column.Name == c.rows.Final && column.Type.Kind == columnar.Bool:
			c.Final = column.Name
		case isTime && c.Show == showLine:
			c.X = cmp.Or(c.X, column.Name)
		case isNumber(column.Type) && !slices.Contains(key, column.Name):
			values = append(values, column.Name)
		default:
			names = append(names, column.Name)
		}
	}
	if len(c.Y) == 0 {
		c.Y = values
	}
	if len(c.By) == 0 && (c.Show == showLine || c.Show == showBar) {
		c.By = names
	}
	if err := c.checkAxes(); err != nil {
		return err
	}
	switch {
	case c.Show != showTable && len(c.Y) == 0:
		return c.errorf("show", "select a number such as count(*), or name one in y", "the %s has no values", c.noun())
	case c.Show == showLine && c.X == "":
		return c.errorf("show", "select a timestamp or a date, or write show: bar", "a %s needs a time column, and the query has none", c.noun())
	case c.Show == showBar && len(c.By) == 0:
		return c.errorf("show", "select the column that names the bars, and add it to by", "the bars have no names")
	}
	return nil
}

// checkAxes refuses those that the kind of chart does not have.
func (c *chartDraft) checkAxes() *spec.Error {
	switch {
	case c.Show == showTable && c.Get("y").Set:
		return c.errorf("y", "remove it, and use the select list", "a table with sql has no y")
	case c.Show == showNumber && c.Get("by").Set:
		return c.errorf("by", "remove it, or write show: table", "a number has no by")
	}
	return nil
}

// locateInSQL returns an error of the statement at its place in the file.
func (c *chartDraft) locateInSQL(err error) *spec.Error {
	fault, ok := errors.AsType[*syntax.Error](err)
	if !ok {
		return c.errorf("sql", "", "%s", err)
	}
	e := c.errorf("sql", fault.Hint, "%s", fault.Msg)
	e.Pos = c.Get("sql").At(fault.From)
	return e
}
