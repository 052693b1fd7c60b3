package ask

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/text/yamltext"
	"github.com/millrace/millrace/operators/columnar"
)

// pasteRows bounds the run that settles the guessed types of a Paste. A chart's limit is at most as high.
const pasteRows = 10_000

// Paste is a query as text for a pipeline file. It has passed lint.
type Paste struct {
	Text  string   `json:"text"`
	Notes []string `json:"notes"` // how its figures differ from the query's, and lint's warnings
}

// AsPipeline returns a query of the log as a pipeline file with a topic sink and charts, or why none can have it.
func AsPipeline(ctx context.Context, q Query, env Env, axes Axes) (*Paste, error) {
	d, rows, err := draw(ctx, q, env, axes)
	if err != nil {
		return nil, err
	}
	if rows.nonFinite != "" {
		return nil, question.Errorf(question.BadQuery, "a pipeline cannot have this query: %s has a NaN or an infinity, which its sink cannot write as JSON; filter such rows out", rows.nonFinite)
	}
	if d.hasRelativeRange() {
		d.notef("The pipeline's range is fixed as it is now, and does not move with the clock.")
	}
	file, err := d.pipeline(true)
	if err != nil {
		return nil, err
	}
	keys, ok := d.orderKeys()
	if d.X != "" {
		keys = "time: " + yamltext.Scalar(d.X) + "\n" + keys
	}
	text := file + "\n" + d.text("from: answer\n"+listText("by", d.By)+keys)
	g, err := d.lint(text)
	if err != nil || !ok { // SQL can sort a line, and needs no key to prove that each bar has one row
		text = file + "\n" + d.text(d.selectAnswer())
		g, err = d.lint(text)
	}
	if err != nil {
		return nil, refusal("a pipeline cannot have this query", err)
	}
	for _, warning := range dsl.Lint(g) {
		d.notef("lint warns: %s.", question.Refused("", warning).Message)
	}
	return &Paste{text, d.caveat}, nil
}

// AsChart returns a query of one pipeline's sinks as charts of that pipeline, or why none can have it.
func AsChart(ctx context.Context, q Query, env Env, axes Axes) (*Paste, error) {
	d, _, err := draw(ctx, q, env, axes)
	if err != nil {
		return nil, err
	}
	text, err := d.ofSinks()
	if err != nil {
		return nil, refusal("a chart cannot have this query", err).WithHint("copy it as a pipeline, which comes with its chart")
	}
	return &Paste{text, d.caveat}, nil
}

// draw runs a query, since rows can correct the guessed types, and chooses its charts.
func draw(ctx context.Context, q Query, env Env, axes Axes) (*drawing, *probe, error) {
	bounded := q
	bounded.Limit = cmp.Or(q.Limit, fmt.Sprint(pasteRows))
	p, err := Topic(ctx, bounded, env)
	if err != nil {
		return nil, nil, err
	}
	rows := &probe{}
	summary, err := p.Run(ctx, rows)
	if err != nil {
		return nil, nil, err
	}
	p.q.Limit = q.Limit
	d := &drawing{Plan: p, Axes: axes, cut: strings.TrimSpace(q.Limit) == fmt.Sprint(summary.Rows), caveat: []string{}}
	if err := d.choose(); err != nil {
		return nil, nil, err
	}
	if q.Limit != "" || p.settings.Limit < pasteRows {
		d.limit = fmt.Sprint(min(p.settings.Limit, pasteRows))
	} else if d.show != "line" && summary.Rows > dsl.ChartRows {
		d.notef("Without a limit, a chart shows %d of the rows.", dsl.ChartRows)
	}
	return d, rows, nil
}

func (d *drawing) hasRelativeRange() bool { return isRelative(d.q.From) || isRelative(d.q.To) }

func isRelative(time string) bool { return strings.HasPrefix(strings.TrimSpace(time), "-") }

// selectAnswer returns the keys of a chart in SQL of the sink answer.
func (d *drawing) selectAnswer() string {
	quote := func(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
	var columns []string
	for _, name := range slices.Concat([]string{d.X}, d.By, d.Y) {
		if name != "" && !slices.Contains(columns, quote(name)) {
			columns = append(columns, quote(name))
		}
	}
	text := "SELECT " + strings.Join(columns, ", ") + " FROM answer"
	if len(d.order) > 0 {
		text += "\nORDER BY " + strings.Join(d.terms(quote), " NULLS LAST, ") + " NULLS LAST"
	}
	if d.limit != "" {
		text += "\nLIMIT " + d.limit
	}
	return "sql: " + blockText(text) + listText("by", d.By)
}

// ofSinks returns charts that run the query itself. This process may lack the pipeline's file, so it lints them in
// one that only has the same sinks.
func (d *drawing) ofSinks() (string, error) {
	if d.inputs() == nil {
		return "", errors.New("it reads no sink")
	}
	var sources, sinks string
	first := d.inputs()[0].topic.outputs
	for i, in := range d.inputs() {
		switch sink := in.sink(); {
		case sink == nil:
			return "", fmt.Errorf("a chart reads only the sinks of its pipeline, and %s is a topic", in.q.Source)
		case in.topic.outputs != first:
			return "", fmt.Errorf("a chart reads only the sinks of its pipeline, and %s is not of %s", in.q.Source, first.Pipeline)
		default:
			s := infer.Declared(fmt.Sprint("input-", i), "json", nil, sink.Schema())
			s.Key = sink.Key
			sources += (&Plan{name: fmt.Sprint("input-", i)}).entry(s)
			sinks += fmt.Sprintf("  %s: {from: input-%d, topic: output-%[2]d}\n", yamltext.Key(in.sinkName()), i)
		}
	}
	for _, c := range first.Charts {
		d.taken = append(d.taken, c.Name)
	}
	keys, err := d.queryKeys(first.Zone)
	if err != nil {
		return "", err
	}
	text := d.text(keys)
	g, err := d.lint(fmt.Sprintf("pipeline: %s\nzone: %s\nsources:\n%ssinks:\n%s%s", yamltext.Scalar(first.Pipeline), yamltext.Scalar(first.Zone), sources, sinks, text))
	if err == nil && len(d.taken)+len(g.Charts) > dsl.MaxCharts {
		err = fmt.Errorf("%s has %d charts, and can have %d", first.Pipeline, len(d.taken), dsl.MaxCharts)
	}
	return text, err
}

func (p *Plan) sinkName() string { return p.q.Source[strings.Index(p.q.Source, ":")+1:] }

// queryKeys returns the keys of a chart that choose the query's rows. zone is the pipeline's.
func (d *drawing) queryKeys(zone string) (keys string, err error) {
	q := d.q
	slides := isRelative(q.From) && q.EndsNow() && (d.sql != nil || q.Window != "" || d.X == "" || d.X == d.chain.TimeColumn)
	for _, lacking := range []struct {
		what string
		set  bool
	}{
		{"takes its columns from the sink", q.Schema != nil},
		{"reads no history", q.Records},
		{"skips no rows", q.SkipErrors},
		{"has the zone of its pipeline, " + zone, d.Zone() != zone},
		{"in SQL has no match, and only a range that ends now", d.sql != nil && (q.Match != "" || !slides && q.From+q.To != "")},
		{"in SQL has only the LIMIT of its statement", d.sql != nil && d.cut},
	} {
		if lacking.set {
			return "", fmt.Errorf("a chart %s", lacking.what)
		}
	}
	if slides {
		keys = scalarText("last", strings.TrimSpace(q.From)[1:])
	} else if d.hasRelativeRange() {
		d.notef("The chart's range is fixed as it is now, and does not move with the clock.")
	}
	time := q.Time
	if d.sql == nil && q.Window == "" {
		time = cmp.Or(d.X, time)
	}
	if time = cmp.Or(time, d.inputs()[0].chain.TimeColumn); time != "" && len(d.inputs()) == 1 && (slides || q.Window != "" || d.X != "") {
		keys += "time: " + yamltext.Scalar(time) + "\n"
	}
	if d.sql == nil {
		steps, err := d.stepKeys(slides)
		return "from: " + yamltext.Scalar(d.sinkName()) + "\n" + keys + steps, err
	}
	inFile := func(source *syntax.Source) string {
		inputs := d.inputs()
		return "'" + inputs[slices.IndexFunc(inputs, func(in *Plan) bool { return in.name == d.selection.reads[source] })].q.Source + "'"
	}
	return "sql: " + blockText(d.respelled(syntax.Span{}, inFile)) + keys + listText("by", d.By), nil
}

// stepKeys returns the keys for the steps of a query by parameters. With slides, the key last has its range.
func (d *drawing) stepKeys(slides bool) (keys string, _ error) {
	var conditions []string
	by := d.By
	for _, s := range d.chain.Steps {
		switch {
		case s.Name == question.RangeStep && !slides, s.Name == question.MatchStep, s.Name == question.WhereStep:
			conditions = append(conditions, strings.TrimSpace(s.Config.Get("where").Text))
		case s.Name == question.HavingStep:
			keys += "having: " + yamltext.Expression(s.Config.Get("where").Text) + "\n"
		case s.Name == question.GroupStep:
			by = nil
			for i, name := range s.Config.Get("by").Names {
				if name.Text != d.X && (i > 0 || d.q.Window == "") {
					by = append(by, name.Text)
				}
			}
			if len(s.Config.Get("by").Map) > min(len(d.q.Window), 1) {
				return "", errors.New("a chart groups only by columns")
			}
			if d.X != "" && (d.q.Window != "" && d.X != question.WindowStart || len(by) == len(s.Config.Get("by").Names)) {
				return "", fmt.Errorf("a line runs along the time by which it groups, and %s is not that", d.X)
			}
			keys += scalarText("window", d.q.Window) + "compute:\n" + entriesText(s.Config.Get("compute").Map, "  ")
		}
	}
	for _, e := range d.chain.Selected {
		if e.Value.Text != e.Key && e.Value.Text != fmt.Sprintf("$env[%q]", e.Key) {
			return "", fmt.Errorf("a chart selects only columns, and %s is computed", e.Key)
		}
	}
	if len(conditions) > 1 {
		conditions = []string{"(" + strings.Join(conditions, ") and (") + ")"}
	}
	if conditions != nil {
		keys = "where: " + yamltext.Expression(conditions[0]) + "\n" + keys
	}
	order, ok := d.orderKeys()
	if !ok {
		return "", errors.New("the limit of a line keeps its newest rows")
	}
	return listText("by", by) + keys + order, nil
}

// probe is a Writer that keeps only the name of a column with a NaN or an infinity.
type probe struct {
	names     []string
	nonFinite string
}

func (p *probe) Begin(s *columnar.Schema) error {
	*p = probe{names: s.Names()}
	return nil
}

func (p *probe) Write(b *columnar.Batch) error {
	for i, name := range p.names {
		floats, ok := b.Cols[i].(*array.Float64)
		for row := range b.Selected() {
			if ok && floats.IsValid(int(row)) && !(math.Abs(floats.Value(int(row))) <= math.MaxFloat64) {
				p.nonFinite = name
			}
		}
	}
	return nil
}

func (*probe) Flush() error  { return nil }
func (*probe) Discard() bool { return true }
func (*probe) End() error    { return nil }
