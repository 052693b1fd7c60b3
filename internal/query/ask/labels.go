package ask

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/query/lineage"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
)

// These begin the notes that say what the figures are. A dashboard shows them as labels on its charts.
const (
	otherRange = "range: "
	estimated  = "estimated: "
	unfinished = "unfinished: "
	incomplete = "incomplete: "
)

// Range is the time that the figures of an answer really cover.
type Range struct {
	// From and To are zero where it has no bound.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to,omitzero"`
	// ByClock is set if a pipeline has filtered the rows by the clock, which can limit that time further.
	ByClock bool `json:"by_clock,omitzero"`
	// OpenFrom is the time of the first unfinished window, if there is one.
	OpenFrom time.Time `json:"open_from,omitzero"`
	// Cut has the starts of the answer's windows that reach beyond From or To.
	Cut []time.Time `json:"cut,omitempty"`
}

// label notes what is known of the figures before any row is read, and prepares noteWindows.
func (r *run) label() {
	inputs := map[*dsl.Node]lineage.Columns{}
	for _, in := range r.readers {
		if n := in.nodeIn(r.graph); n != nil && in.sink() != nil {
			inputs[n] = in.sink().Lineage
		} else if n != nil && in.file != nil {
			inputs[n] = lineage.OfPipeline(r.graph)[n]
		}
	}
	last := r.graph.Nodes[slices.IndexFunc(r.graph.Nodes, func(n *dsl.Node) bool { return n.Kind == dsl.Sink && n.Name == dsl.RowsSink })]
	answer := lineage.OfQuery(r.graph, inputs)[last]
	r.noteEstimates(answer, func(c lineage.Column) bool { return c.Percentile },
		"percentiles of more than 500 distinct values are estimates, within 1 %; exact_percentile(x, 50) keeps every value")
	r.noteEstimates(answer, func(c lineage.Column) bool { return c.Distinct },
		"approx_count_distinct is exact up to 128, and then usually within 2 %; count_distinct keeps every value")
	r.summary.Durations = r.shown(answer, func(c lineage.Column) bool { return c.Duration })
	if len(r.summary.Durations) > 0 && r.env.Session == nil { // PostgreSQL's clients get intervals
		r.note("durations are numbers of microseconds: " + strings.Join(r.summary.Durations, ", "))
	}
	r.summary.Range.ByClock = answer[lineage.Rows].ByClock
	var at lineage.Column
	if len(r.readers) == 1 { // several have no range
		in := r.readers[0]
		if n := in.nodeIn(r.graph); n != nil {
			at = in.describeTime(inputs[n], n.Schema)
			in.noteRange(at, answer)
		}
	}
	if !r.env.Follow {
		r.watchWindows(at, answer)
	}
}

// nodeIn returns the node that emits the input's rows, or nil if the query has no use for them.
func (p *Plan) nodeIn(g *dsl.Graph) (last *dsl.Node) {
	name, _, _ := strings.Cut(p.name, ".")
	for _, n := range g.Nodes {
		if n.Kind != dsl.Sink && (n.Name == name || strings.HasPrefix(n.Name, name+".")) {
			last = n
		}
	}
	return last
}

// shown returns the columns of the answer that pass a test.
func (r *run) shown(answer lineage.Columns, test func(lineage.Column) bool) []string {
	return slices.DeleteFunc(slices.Clone(r.whole.Schema().Names()), func(name string) bool { return !test(answer.Get(name)) })
}

func (r *run) noteEstimates(answer lineage.Columns, test func(lineage.Column) bool, why string) {
	var all lineage.Column
	for _, c := range answer {
		all = all.With(c)
	}
	if names := r.shown(answer, test); len(names) > 0 {
		r.note(estimated + strings.Join(names, ", ") + ", because " + why)
	} else if test(all) {
		r.note(estimated + "the choice or order of the rows, because " + why)
	}
}

// describeTime describes the time to which from and to apply.
func (p *Plan) describeTime(columns lineage.Columns, schema *columnar.Schema) lineage.Column {
	at := columns.Time(p.chain.Time, schema, p.Zone())
	if i := schema.Index(at.Origin); i >= 0 && schema.Columns[i].Type.Kind == columnar.Date {
		if at.Windows.Step == "" {
			at.Windows.Step = "1d"
		}
		at.Windows = ofDates(at.Windows, p.Zone())
	}
	at.Total = at.Total || at.Origin == question.RecordPrefix+"time"
	return at
}

// ofDates returns windows as a column of dates shows them: a query takes a date for its midnight in the query's zone.
func ofDates(w lineage.Windows, zone string) lineage.Windows {
	w.Zone = zone
	if offset, err := time.ParseDuration(w.Offset); err == nil && offset < 24*time.Hour {
		w.Offset = ""
	}
	return w
}

// noteRange sets the bounds of the summary's range, and names them if they are not those of the query.
func (r *run) noteRange(at lineage.Column, answer lineage.Columns) {
	from, to := r.settings.From, r.settings.To
	if from.IsZero() && to.IsZero() {
		return
	}
	if at.Total && r.noteTotals(at, answer) {
		return
	}
	covered := &r.summary.Range
	covered.From, covered.To = from.UTC(), to.UTC()
	grid := at.Windows.Grid()
	if grid == nil {
		return
	}
	var bounds []string
	if !from.IsZero() {
		covered.From = instant(grid.From(from.UnixMicro()))
		bounds = append(bounds, "since "+r.local(covered.From))
	}
	end := time.Now()
	if !to.IsZero() {
		end = to
		covered.To = instant(grid.To(to.UnixMicro()))
		bounds = append(bounds, "until "+r.local(covered.To))
	}
	negligible := min(time.Minute, end.Sub(from).Abs()/20)
	switch {
	case from.Before(end) && !covered.From.Before(end):
		start, _ := grid.Bounds(from.UnixMicro())
		r.note(fmt.Sprintf(otherRange+"no window of %s begins in it; to get the one before, write %s", r.q.Source, r.spell("from", r.local(instant(start)))))
	case covered.From.Sub(from).Abs() > negligible || covered.To.Sub(to).Abs() > negligible:
		r.note(fmt.Sprintf(otherRange+"%s, because the times of %s come in steps of %s", strings.Join(bounds, " and "), r.q.Source, at.Windows.Step))
	}
}

// noteTotals names the columns whose figures the range does not limit, and reports whether there are any.
func (r *run) noteTotals(at lineage.Column, answer lineage.Columns) (found bool) {
	note := func(byClock bool, covered string) {
		totals := r.shown(answer, func(c lineage.Column) bool { return c.Total && c.Origin != at.Origin && c.ByClock == byClock })
		if len(totals) > 0 {
			found = true
			r.note(fmt.Sprintf(otherRange+"%s for %s, which the pipeline aggregates without a window; the range only chooses the rows, by %s", covered, strings.Join(totals, ", "), r.chain.Time))
		}
	}
	note(false, "all time")
	note(true, "set by a filter by the clock")
	return found
}

func instant(micros int64) time.Time { return time.UnixMicro(micros).UTC() }

// local formats a time in the query's zone, as from and to accept it.
func (p *Plan) local(t time.Time) string { return t.In(p.settings.Zone).Format(time.RFC3339Nano) }
