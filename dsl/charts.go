package dsl

import (
	"cmp"
	"errors"
	"fmt"
	"go/token"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// MaxCharts is the most charts of a pipeline. A dashboard runs their queries in turn, every few seconds.
const MaxCharts = 12

// ChartRows is the default limit of bars and of a table's rows.
const ChartRows = 20

// The values of `show`.
const (
	showLine    = "line"
	showStacked = "stacked"
	showBar     = "bar"
	showNumber  = "number"
	showTable   = "table"
)

var chartFields = []spec.Field{
	{Name: "from", Type: spec.String, Example: "hourly", Doc: "A `topic` sink, the component that feeds one, or a [copied table's topic](../guide/databases.md#chart-and-query-the-tables). A chart needs this or `sql`."},
	{Name: "sql", Type: spec.String, Doc: "A [`SELECT` of such sinks](../guide/console.md#a-chart-in-sql), in place of `from` and of the keys from `where` to `limit`."},
	{Name: "show", Type: spec.Enum, Values: []string{showLine, showStacked, showBar, showNumber, showTable}, Required: true, Example: showLine,
		Doc: "How the rows are drawn. A `line` and `stacked` bars run along the time column. A `number` shows one row, by default the newest."},
	{Name: "title", Type: spec.String, Doc: "The heading; the chart's name if omitted."},
	{Name: "unit", Type: spec.String, Doc: "Shown with the values: a currency sign before them, and any other text, such as `ms`, after them."},
	{Name: "y", Type: spec.Names, Doc: "The columns with the values; by default the `compute` columns. A `table` has all columns by default."},
	{Name: "by", Type: spec.Names, Doc: "The columns that tell the lines or bars apart. With `compute` or `window`, they group the rows."},
	{Name: "last", Type: spec.Duration, Min: "1s", Doc: "Shows only this much time, counted back from now. All rows if omitted."},
	{Name: "time", Type: spec.String, Doc: "The time column; by default the window's start, or the event time."},
	{Name: "where", Type: spec.Expr, Doc: "Filters the sink's rows."},
	{Name: "window", Type: spec.Period, Doc: "Groups the rows into periods of this length. Without `compute` they are counted, as `count`."},
	{Name: "compute", Type: spec.ExprMap, Example: "{revenue: sum(revenue)}", Doc: "Combines the rows of each point, bar or number, as in [`aggregate`](#aggregate)."},
	{Name: "having", Type: spec.Expr, Doc: "Filters the results of `compute`."},
	{Name: "order", Type: spec.Names, Example: "revenue desc", Doc: "Sorts by these columns. By default the longest bar and a table's newest row come first."},
	{Name: "limit", Type: spec.Int, Min: "1", Max: "10000", Doc: "The most bars, or rows of a table; 20 if omitted. No more than 50 bars are drawn. A `line` keeps this many of its newest rows, however old they are."},
	{Name: "compare", Type: spec.Boolean, Default: "false", Doc: "A `number` also shows its [change against the period before](../guide/console.md#changes-and-thresholds)."},
	{Name: "warn", Type: spec.Mapping, Fields: thresholdFields, Example: "{above: 100}", Doc: "Beyond these bounds a `number` turns amber, and says so."},
	{Name: "critical", Type: spec.Mapping, Fields: thresholdFields, Example: "{above: 500}", Doc: "Beyond these bounds a `number` turns red, and says so."},
}

// Chart is a saved query of a topic sink, and how to draw its answer. X, Y, By and Final are columns of that answer.
type Chart struct {
	Name  string `json:"name"`
	Title string `json:"title"`
	Show  string `json:"show"` // line, bar, number or table
	Unit  string `json:"unit,omitempty"`
	Sink  string `json:"sink"`
	Query string `json:"query"` // its parameters as in a URL, except for the source

	X     string   `json:"x,omitempty"` // the time
	Y     []string `json:"y,omitempty"`
	By    []string `json:"by,omitempty"`
	Final string   `json:"final,omitempty"` // as in Results
	Step  string   `json:"step,omitempty"`  // likewise

	LastSeconds int64 `json:"last_seconds,omitzero"`

	// Sinks lists all that a query with the parameter sql reads; Sink is one of them. Earlier consoles refuse that parameter.
	Sinks []string `json:"sinks,omitempty"`
	// Topics lists the topics of copied tables that it reads. If it reads nothing else, Sink is the one that writes the first.
	Topics []string `json:"topics,omitempty"`
	// Stacked draws the series of a line as stacked bars. Earlier consoles draw the lines.
	Stacked bool `json:"stacked,omitzero"`
	// Compare adds a number's change against the period before.
	Compare bool `json:"compare,omitzero"`
	// KeepSeconds is how long the topic must keep rows for the range and the comparison.
	KeepSeconds int64 `json:"-"`
	// Warn and Critical hold a number's thresholds, under "above" and "below".
	Warn     map[string]float64 `json:"warn,omitempty"`
	Critical map[string]float64 `json:"critical,omitempty"`
}

// chartDraft is a chart under construction.
type chartDraft struct {
	Chart
	spec.Config
	in     *columnar.Schema
	rows   Results
	groups bool // the query aggregates
	query  question.Query
}

// charts checks the charts of a graph that is otherwise valid. t is their text.
func (r *reader) charts(v spec.Value, t *tree) {
	if len(v.Map) == 0 {
		return
	}
	if len(v.Map) > MaxCharts {
		r.errorf(v.Map[MaxCharts].Pos, "range", "the pipeline has %d charts, and can have %d", len(v.Map), MaxCharts).Hint = "one chart can show several columns: y: [a, b]"
	}
	t.each(func(t *tree) {
		if slices.ContainsFunc(t.variables, func(v variable) bool { return v.name != "" }) {
			r.errorf(t.pos, "chart", "a chart cannot use an environment variable, because every viewer would see its value").Hint = "write the value itself"
		}
	})
	if r.count > 0 {
		return
	}
	for _, e := range v.Map {
		if c, err := r.chart(e.Key, *e.Value.Sub); err != nil {
			r.report(err)
		} else {
			r.graph.Charts = append(r.graph.Charts, c)
		}
	}
}

func (r *reader) chart(name string, config spec.Config) (Chart, *spec.Error) {
	c := &chartDraft{Config: config, groups: config.Get("compute").Set || config.Get("window").Set, Chart: Chart{
		Name: name, Title: cmp.Or(config.Get("title").Text, name), Show: config.Get("show").Text, Unit: config.Get("unit").Text,
		Y: texts(config.Get("y").Names), By: texts(config.Get("by").Names), LastSeconds: int64(config.Get("last").Duration / time.Second),
	}}
	if c.Show == showStacked {
		c.Show, c.Stacked = showLine, true
	}
	c.query.Time = c.Get("time").Text
	if c.LastSeconds > 0 {
		c.query.From = fmt.Sprintf("-%ds", c.LastSeconds)
	}
	complete := r.keysChart
	if c.Get("sql").Set {
		complete = r.selectChart
	}
	if err := cmp.Or(complete(c), c.readNumber()); err != nil {
		return Chart{}, err
	}
	c.Query = c.encode()
	c.KeepSeconds = max(c.LastSeconds, int64(c.comparedSpan()/time.Second))
	r.warnOfChart("chart-time", c.checkTime())
	r.warnOfChart("chart-range", c.checkRange())
	return c.Chart, nil
}

// keysChart completes a chart without sql.
func (r *reader) keysChart(c *chartDraft) *spec.Error {
	if !c.Get("from").Set {
		return c.errorf("show", "name a topic sink in from, or write a SELECT in sql", "it has no rows to show")
	}
	sink, err := r.chartSink(c, c.Get("from").Text)
	if err != nil && r.readsCopy(c, c.Get("from").Text) {
		return c.copyChart()
	}
	if err != nil {
		return err
	}
	c.use(r.graph, sink)
	if err := c.checkKeys(); err != nil {
		return err
	}
	c.buildQuery()
	answer, failure := question.Check(c.query, c.in, c.rows.Key, c.rows.Time, r.catalog.Operators)
	joined := sink.Table == nil && sink.results.joined // earlier releases knew no key behind a join
	if failure != nil && joined {
		answer, failure = question.Check(c.query, c.in, nil, c.rows.Time, r.catalog.Operators)
	}
	if failure != nil {
		return c.locate(failure)
	}
	if err := c.checkValues(answer); err != nil {
		return err
	}
	r.warnOfChart("chart-zone", c.checkZone(sink, r.graph.Zone))
	if joined {
		r.warnOfChart("chart-rows", c.checkOneRowEach())
		return nil
	}
	return c.checkOneRowEach()
}

// use makes the chart read a sink.
func (c *chartDraft) use(g *Graph, sink *Node) {
	c.Sink = sink.Name
	c.in = sink.Schema
	c.rows = g.Results(sink)
}

// noun names the kind of chart in messages.
func (c *chartDraft) noun() string {
	if c.Stacked {
		return "stacked chart"
	}
	return c.Show
}

// chartSink returns the topic sink that a chart reads by a name.
func (r *reader) chartSink(c *chartDraft, from string) (*Node, *spec.Error) {
	if d := r.sinks[from]; d != nil && d.Sink.Topic != "" && d.Forwards == nil {
		return d.Node, nil
	}
	var names []string
	for _, n := range r.graph.Nodes {
		if topics := topicsOf(n); topics != "" && topics.Has(topics.Topic(from)) && r.byName[from] == nil {
			names = append(names, topics.Topic(from))
		}
		if n.Kind != Sink || n.Sink.Topic == "" || n.Forwards != nil {
			continue
		}
		feeder := r.graph.Results(n).From
		if feeder == from {
			return n, nil
		}
		names = append(names, n.Name, cmp.Or(feeder, n.Name))
	}
	if err := r.adviseCopy(c, from); err != nil {
		return nil, err
	}
	feeder := from
	if d := r.sinks[from]; d != nil {
		feeder = cmp.Or(r.graph.Results(d.Node).From, "[...]")
	} else if r.byName[from] == nil {
		return nil, c.errorf("from", spec.DidYouMean(from, slices.Compact(names)), "there is no sink or operator %q", from)
	}
	problem := "charts read topics, and %s has no topic of its own"
	if d := r.sinks[from]; d != nil && d.Forwards != nil {
		problem = "charts read rows, and %s forwards records"
	}
	return nil, c.errorf("from", fmt.Sprintf("add the sink %s_topic: {from: %s, topic: %s-%[1]s}, and write %[4]s %[1]s_topic", from, feeder, r.graph.Name, c.fromClause()),
		problem, from)
}

// fromClause returns what precedes the name of the chart's sink.
func (c *chartDraft) fromClause() string {
	if c.Get("sql").Set {
		return "FROM"
	}
	return "from:"
}

// checkKeys refuses keys that do not go together.
func (c *chartDraft) checkKeys() *spec.Error {
	for _, key := range map[string][]string{showLine: {"order"}, showBar: {"window"}, showNumber: {"by", "limit"}}[c.Show] {
		if c.Get(key).Set {
			return c.errorf(key, "remove it, or write show: table", "a %s has no %s", c.noun(), key)
		}
	}
	switch {
	case c.Show != showTable && !c.groups && len(c.Y) == 0:
		return c.errorf("show", "name a column in y, or count rows with compute: {count: count()}", "the %s has no values", c.noun())
	case c.Show == showBar && len(c.By) == 0:
		return c.errorf("show", "add by, with the column that names the bars", "the bars have no names")
	case c.Get("having").Set && !c.groups:
		return c.errorf("having", "use where", "having needs compute")
	case c.Show == showLine && c.time() == "":
		return c.errorf("show", "give its aggregate a window, or write show: bar", "a %s needs a time column, and %s has none", c.noun(), c.Sink)
	}
	return nil
}

func (c *chartDraft) time() string { return cmp.Or(c.Get("time").Text, c.rows.Time) }

// buildQuery sets the query, and the columns of its answer.
func (c *chartDraft) buildQuery() {
	q := &c.query
	q.Where = c.Get("where").Text
	q.Window = c.Get("window").Text
	q.Having = c.Get("having").Text
	q.Order = texts(c.Get("order").Names)
	switch {
	case q.Window != "":
		c.X, c.Step = windowStart, q.Window
	case c.Show == showLine || !c.groups && c.Show != showBar:
		c.X = c.time()
		c.Step = c.rows.Step
		c.Final = c.rows.Final
	}
	if c.groups {
		c.aggregate()
	}
	if len(c.Y) > 0 {
		q.Select = distinct(slices.Concat([]string{c.X}, c.By, c.Y, []string{c.Final}))
	}
	switch {
	case len(q.Order) > 0:
	case c.Show == showLine && !c.Get("limit").Set:
		q.Order = []string{c.X}
	case c.X != "":
		q.Order = []string{c.X + " desc"}
	case c.Show == showBar:
		q.Order = []string{c.Y[0] + " desc"}
	}
	switch {
	case c.Show == showNumber:
		q.Limit = "1"
	case c.Show != showLine || c.Get("limit").Set:
		q.Limit = strconv.FormatInt(cmp.Or(c.Get("limit").Int, ChartRows), 10)
	}
}

// aggregate makes the query group its rows.
func (c *chartDraft) aggregate() {
	q, computed := &c.query, []string(nil)
	for _, e := range c.Get("compute").Map {
		q.Compute, computed = append(q.Compute, namePrefix(e)+e.Value.Text), append(computed, e.Key)
	}
	if len(computed) == 0 {
		q.Compute, computed = []string{"count: count()"}, []string{"count"}
	}
	if len(c.Y) == 0 {
		c.Y = computed
	}
	q.By = c.By
	if q.Window == "" {
		q.By = distinct(append([]string{c.X}, c.By...))
	}
	if c.Final != "" && !slices.Contains(computed, c.Final) && !slices.Contains(c.By, c.Final) {
		q.Compute = append(q.Compute, fmt.Sprintf("%s: (count() where not %[1]s) == 0", c.Final))
	}
}

func (c *chartDraft) encode() string {
	q := c.query
	values := url.Values{"by": q.By, "compute": q.Compute, "order": q.Order, "select": q.Select}
	for name, text := range map[string]string{"sql": q.SQL, "time": q.Time, "from": q.From, "where": q.Where, "window": q.Window, "having": q.Having, "limit": q.Limit, "zone": q.Zone} {
		if text != "" {
			values.Set(name, text)
		}
	}
	return values.Encode()
}

// checkValues refuses columns that cannot be drawn.
func (c *chartDraft) checkValues(answer *columnar.Schema) *spec.Error {
	for _, name := range c.Y {
		i := answer.Index(name)
		if c.Show != showTable && (i < 0 || !isNumber(answer.Columns[i].Type)) {
			return c.errorf("y", "choose another column, or write show: table", "%s is not a column of numbers", name)
		}
	}
	return nil
}

func isNumber(t columnar.Type) bool {
	return t.Kind == columnar.Int64 || t.Kind == columnar.Float64 || t.Kind == columnar.Decimal
}

// checkOneRowEach refuses a chart with several rows for a point. Adding them up unasked would be wrong for an
// average. The order of a number is taken to choose one row.
func (c *chartDraft) checkOneRowEach() *spec.Error {
	if c.groups || c.Show == showTable || c.Show == showNumber && c.Get("order").Set {
		return nil
	}
	fixed := append([]string{c.X}, c.By...)
	if c.X == windowStart || c.X == windowEnd {
		fixed = append(fixed, windowStart, windowEnd)
	}
	fixed = append(fixed, c.pinnedColumns()...)
	free := strings.Join(slices.DeleteFunc(slices.Clone(c.rows.Key), func(name string) bool { return slices.Contains(fixed, name) }), ", ")
	if free == "" {
		return nil
	}
	hint := fmt.Sprintf("combine them, as in compute: {%s: sum(%[1]s)}", c.Y[0])
	if c.query.Where != "" {
		hint += ", or choose one with == in where"
	}
	if c.Show == showLine {
		hint += ", or add " + free + " to by"
	}
	return c.errorf("y", hint, "%s has a row for each %s, where the %s needs one", c.Sink, free, c.noun())
}

// pinnedColumns returns the columns to which where leaves one value, as in city == "Lima" and not paid.
func (c *chartDraft) pinnedColumns() (names []string) {
	compile := func(text string) *expr.Program {
		p, _ := expr.Compile(text, c.in, expr.Options{})
		return p
	}
	pin := func(column, value string) {
		if l, r := compile(column), compile(value); l != nil && (value == "nil" || r != nil && len(r.Columns()) == 0) {
			if name, ok := l.Column(); ok {
				names = append(names, name)
			}
		}
	}
	for _, term := range question.Terms(c.query.Where, c.in) {
		if left, right, ok := strings.Cut(term, " == "); ok {
			pin(left, right)
			pin(right, left)
		} else {
			pin(strings.TrimPrefix(strings.TrimPrefix(term, "not "), "!"), "true")
		}
	}
	return names
}

// locate returns an error of the query at the value that has caused it.
func (c *chartDraft) locate(err error) *spec.Error {
	failed, ok := errors.AsType[*question.Error](err)
	if !ok {
		return c.errorf("from", "", "%s", err)
	}
	e := c.errorf("from", "", "%s", failed.Message)
	given := c.Values[failed.Param]
	if given.Set {
		e.Pos = given.At(max(failed.At, 0))
	}
	for _, entry := range given.Map {
		if prefix := namePrefix(entry); failed.Text == prefix+entry.Value.Text {
			e.Pos = entry.Value.At(max(failed.At-len([]rune(prefix)), 0))
		}
	}
	for _, name := range slices.Concat(c.Get("y").Names, c.Get("by").Names) {
		if !given.Set && name.Text == strings.TrimSuffix(failed.Text, " desc") {
			e.Pos = name.Pos
		}
	}
	return e
}

// errorf returns an error at the value of a key.
func (c *chartDraft) errorf(key, hint, format string, args ...any) *spec.Error {
	return &spec.Error{Pos: c.Get(key).Pos, Rule: "chart", Hint: hint, Msg: "chart " + c.Name + ": " + fmt.Sprintf(format, args...)}
}

// namePrefix returns what names a computed column in a query.
func namePrefix(e spec.Entry) string {
	switch {
	case token.IsIdentifier(e.Key):
		return e.Key + ": "
	case e.Key == e.Value.Text: // a query names it so, even if it has quotes
		return ""
	}
	return `"` + e.Key + `": `
}

// distinct returns names without repetitions and without "".
func distinct(names []string) (kept []string) {
	for _, name := range names {
		if name != "" && !slices.Contains(kept, name) {
			kept = append(kept, name)
		}
	}
	return kept
}
