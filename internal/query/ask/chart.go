package ask

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/text/yamltext"
	"github.com/millrace/millrace/operators/columnar"
)

// Axes is how a console draws an answer: as lines if X is set, else as bars if Y is set, and else as it is.
type Axes struct {
	X  string   `json:"x"`
	Y  []string `json:"y"`
	By []string `json:"by"`
}

// drawing is an answer on its way to the charts of a pipeline file.
type drawing struct {
	*Plan
	Axes
	show   string
	taken  []string // the names of the pipeline's charts
	limit  string   // that of the query or of its SQL, or ""
	cut    bool     // the parameter limit may have left rows out
	order  []question.Term
	caveat []string // how the charts differ from the answer
}

// choose decides which kind of chart shows which columns. Each number that the query asks for is a Y.
func (d *drawing) choose() error {
	answer := d.Schema()
	for _, name := range slices.Concat(d.Y, d.By) {
		if answer.Index(name) < 0 {
			return question.Invalid("axes", "the answer has no column %q", name)
		}
	}
	names := answer.Names()
	numbers := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !d.is(name, columnar.Int64, columnar.Float64, columnar.Decimal) })
	switch table := d.chain.Table; {
	case table != nil && len(table.Key) == 0 && len(numbers) == len(names):
		d.show, d.Axes = "number", Axes{Y: names}
	case d.X != "" && !d.is(d.X, columnar.Timestamp, columnar.Date):
		d.notef("This chart is a table, because a dashboard draws a line only over a column of times, and %s is none.", d.X)
		fallthrough
	case len(d.Y) == 0:
		d.show, d.Axes = "table", Axes{Y: names}
	case d.X == "":
		d.show = "bar"
	default:
		d.show = "line"
	}
	if d.sql == nil && d.q.ShowsAll() && d.q.Select == nil {
		return d.chooseOrder()
	}
	for _, name := range names {
		switch {
		case name == d.X || slices.Contains(slices.Concat(d.Y, d.By), name):
		case slices.Contains(numbers, name) && !slices.Contains(d.key(), name):
			d.Y = append(d.Y, name)
		default:
			d.notef("The column %s is not drawn.", name)
		}
	}
	return d.chooseOrder()
}

// chooseOrder keeps the terms by which a chart can sort. It can name only the columns of the answer.
func (d *drawing) chooseOrder() error {
	if d.chain.Stated == 0 && !d.cut {
		return nil
	}
	d.order = d.chain.Order
	if hidden := slices.IndexFunc(d.order, func(t question.Term) bool { return t.Column >= len(d.Schema().Columns) }); hidden >= 0 {
		d.order = d.order[:hidden]
	}
	switch lost := len(d.order) < d.chain.Stated; {
	case lost && d.cut:
		return question.Errorf(question.BadQuery, "a chart sorts only by the columns that it shows, so its limit would keep other rows; select what the query sorts by")
	case lost:
		d.notef("The rows are in another order, because a chart sorts only by the columns that it shows.")
	case len(d.order) == 0 && d.show != "number":
		d.notef("The query has a limit but no order, so the chart can keep other rows.")
	}
	return nil
}

func (d *drawing) is(column string, kinds ...columnar.Kind) bool {
	i := d.Schema().Index(column)
	return i >= 0 && slices.Contains(kinds, d.Schema().Columns[i].Type.Kind)
}

func (d *drawing) notef(format string, args ...any) {
	d.caveat = append(d.caveat, fmt.Sprintf(format, args...))
}

// text returns the section charts. Lines and bars get a chart for each Y, since their scales can differ.
// keys are those that choose the rows.
func (d *drawing) text(keys string) string {
	each := [][]string{d.Y}
	if d.show == "line" || d.show == "bar" {
		each = slices.Collect(slices.Chunk(d.Y, 1))
	}
	text, taken := "charts:\n", slices.Clone(d.taken)
	for _, y := range each {
		stem := strings.TrimLeft(notInName.ReplaceAllString(strings.ToLower(fmt.Sprintf("%.40s_%s", y[0], d.show)), "_"), "_0123456789")
		name := stem
		for n := 2; slices.Contains(taken, name); n++ {
			name = fmt.Sprint(stem, "_", n)
		}
		taken = append(taken, name)
		text += "  " + name + ":\n    show: " + d.show + "\n"
		if d.show != "table" {
			text += "    title: " + yamltext.Scalar(strings.Join(y, ", ")) + "\n"
		}
		if d.show != "table" || !strings.HasPrefix(keys, "sql:") {
			text += "    " + listText("y", y)
		}
		text += yamltext.Indent(keys, 4)
	}
	return text
}

// terms returns the order, with each column as spell writes it.
func (d *drawing) terms(spell func(string) string) (terms []string) {
	for _, t := range d.order {
		term := spell(d.Schema().Columns[t.Column].Name)
		if t.Descending {
			term += " desc"
		}
		terms = append(terms, term)
	}
	return terms
}

// orderKeys returns the keys order and limit. It reports false for a line that is cut other than to its newest rows.
func (d *drawing) orderKeys() (string, bool) {
	terms := d.terms(func(name string) string { return name })
	switch {
	case d.show == "number", d.show == "line" && !d.cut:
		return "", true
	case d.show == "line":
		return scalarText("limit", d.limit), len(terms) > 0 && terms[0] == d.X+" desc"
	}
	return listText("order", terms) + scalarText("limit", d.limit), true
}

// listText returns a key with a list, or "" for an empty one.
func listText(key string, items []string) string {
	if len(items) == 0 {
		return ""
	}
	quoted := make([]string, len(items))
	for i, item := range items {
		quoted[i] = yamltext.Scalar(item)
	}
	return key + ": [" + strings.Join(quoted, ", ") + "]\n"
}

// scalarText returns a key with a number or a period that the query has checked, or "" for none.
func scalarText(key, value string) string {
	if value = strings.TrimSpace(value); value == "" {
		return ""
	}
	return key + ": " + value + "\n"
}
