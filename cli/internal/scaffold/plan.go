package scaffold

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/operators/columnar"
)

// Limits that keep the first output readable.
const (
	maxWindows  = 24
	maxGroups   = 20
	maxMeasures = 2
	maxPrinted  = 100 // rows that are printed as they are if nothing groups them
)

// Words in the names of columns.
var (
	categories  = []string{"level", "severity", "status", "kind", "type", "category", "event", "action", "program"}
	identifiers = []string{"id", "key", "no", "nr", "number", "code", "zip", "port", "pid", "year", "version", "status", "index", "offset", "seq", "order", "user", "customer"}
	additive    = []string{"amount", "total", "revenue", "sales", "cost", "spend", "qty", "quantity", "count", "bytes", "size"}
	gauges      = []string{"price", "rate", "ratio", "percent", "score", "balance", "temp", "temperature", "lat", "latitude", "lon", "lng", "longitude"}
)

// ownColumns are the names that an aggregate or the sink of a table adds to its rows.
var ownColumns = []string{"window_start", "window_end", "final", "change"}

// plan is what pipeline.tmpl writes.
type plan struct {
	*infer.Source
	Name    string
	Fields  []*infer.Column // to extract from the lines of a log
	Change  string          // the new name of a table's column `change`, or ""
	Rows    string          // the node that has all columns
	By      *infer.Column   // nil for a single group
	Window  string          // "" for running totals
	Compute []computed      // empty if the rows are printed as they are
}

type computed struct{ Name, Expr string }

func newPlan(name string, s *infer.Source) *plan {
	p := &plan{Source: s, Name: name, Rows: "input", By: grouping(slices.DeleteFunc(slices.Clone(s.Columns), s.InEventTime))}
	if s.Format == "lines" && len(s.Columns) > 0 {
		p.Fields, p.Rows = s.Columns, "fields"
	}
	if s.Filter != "" {
		p.Rows = "without_totals"
	}
	if free := s.FreeName(connectors.ChangeColumn); s.Key != nil && free != connectors.ChangeColumn {
		p.Change, p.Rows = free, "renamed"
	}
	if s.Key != nil || s.Time == nil && p.By == nil && s.Rows <= maxPrinted {
		return p
	}
	if s.Time != nil {
		p.Window = window(s.Time.Last.Sub(s.Time.First), s.Rows)
	}
	p.compute("rows", "count()")
	for _, c := range measures(slices.DeleteFunc(slices.Clone(s.Columns), func(c *infer.Column) bool { return s.InEnvelope(c) || s.InEventTime(c) }), p.By) {
		functions := []string{"min", "max"}
		if isAdditive(c) {
			functions = []string{"sum"}
		}
		for _, f := range functions {
			p.compute(f+"_"+c.Name(), f+"("+c.Ref()+")")
		}
	}
	return p
}

var notInColumn = regexp.MustCompile(`[^\pL\d]+`)

// compute adds a result under a plain, unused name.
func (p *plan) compute(name, expr string) {
	name = p.FreeName(strings.Trim(notInColumn.ReplaceAllString(strings.ToLower(name), "_"), "_"))
	for slices.ContainsFunc(p.Compute, func(c computed) bool { return c.Name == name }) {
		name = p.FreeName(name + "_")
	}
	p.Compute = append(p.Compute, computed{name, expr})
}

// grouping returns a column with a few values that repeat, preferably a category, or nil.
func grouping(columns []*infer.Column) (best *infer.Column) {
	for _, c := range columns {
		kind, category := c.Type.Kind, c.Named(categories...)
		usable := kind == columnar.String || kind == columnar.Bool || kind == columnar.Int64 && category
		if !usable || slices.Contains(ownColumns, c.Path[0]) {
			continue
		}
		switch n := len(slices.Compact(slices.Sorted(slices.Values(c.Values)))); {
		case n > maxGroups || 3*n > 2*len(c.Values):
		case category && n > 1:
			return c
		case best == nil && n > 1:
			best = c
		}
	}
	return best
}

// measures returns the columns to summarize, preferably those that add up.
func measures(columns []*infer.Column, by *infer.Column) []*infer.Column {
	var sums, others []*infer.Column
	for _, c := range columns {
		switch {
		case c == by || c.SerialDate || !isMeasure(c):
		case isAdditive(c):
			sums = append(sums, c)
		default:
			others = append(others, c)
		}
	}
	all := append(sums, others...)
	return all[:min(len(all), maxMeasures)]
}

// isAdditive reports whether a column's sum means something. Decimals are usually money.
func isAdditive(c *infer.Column) bool {
	return c.Named(additive...) || c.Type.Kind == columnar.Decimal && !c.Named(gauges...)
}

// isMeasure reports whether a column holds quantities rather than identifiers.
func isMeasure(c *infer.Column) bool {
	if k := c.Type.Kind; k != columnar.Int64 {
		return (k == columnar.Float64 || k == columnar.Decimal) && !c.Named("id")
	}
	return c.Named(additive...) && !c.Named("id") || !c.Named(identifiers...) && !isSerial(c.Values)
}

// isSerial reports whether several integers only ever rise, as order numbers do.
func isSerial(numbers []string) bool {
	for i := 1; i < len(numbers); i++ {
		if a, b := numbers[i-1], numbers[i]; len(a) > len(b) || len(a) == len(b) && a >= b {
			return false
		}
	}
	return len(numbers) > 4
}

// window returns the shortest customary window that gives few results of several rows each.
func window(span time.Duration, rows int) string {
	const day = 24 * time.Hour
	if span < time.Second { // too short to tell
		return "1m"
	}
	windows := time.Duration(min(max(rows/4, 5), maxWindows))
	for _, w := range []struct {
		name   string
		length time.Duration
	}{
		{"1s", time.Second}, {"10s", 10 * time.Second}, {"1m", time.Minute}, {"5m", 5 * time.Minute},
		{"15m", 15 * time.Minute}, {"1h", time.Hour}, {"1d", day}, {"1w", 7 * day}, {"1mo", 31 * day},
	} {
		if span <= windows*w.length {
			return w.name
		}
	}
	return "1y"
}
