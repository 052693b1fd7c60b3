package monitor

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/preview"
	"github.com/millrace/millrace/engine/internal/recent"
	"github.com/millrace/millrace/operators/columnar"
)

// The limits on sampled results, in rows. Rendering a row takes a microsecond or two, so sampling costs a busy pipeline
// well under a hundredth of a core.
const (
	resultRows      = 5000 // kept per node
	resultRate      = 1000 // per node and second
	totalResultRate = 5000 // per second, divided among the nodes
	floodDivisor    = 10   // results that are incomplete anyway are sampled this much more thinly
)

// Monitor shows the rows inside a pipeline: the rows on an edge, recent results, and rows that failed or were late. It
// is safe for concurrent use, also before Run and after Close.
//
// A watcher is a caller such as the console. Sending rows to watchers would tie the pipeline's speed to theirs, and show
// nothing to a watcher that arrives after a window has closed. Instead tasks copy a rate-limited sample into bounded
// buffers, which watchers poll. For taps and results, a row counts once per 512 bytes.
//
//  1. A task never waits for a watcher to read, and a second watcher adds nothing to its work.
//  2. Nothing that a Monitor keeps refers to a batch.
//  3. Results come only from committed epochs. Taps and rejected rows include aborted epochs.
//  4. All text has passed through dsl.Graph.Hide.
//  5. A Monitor has only the rows of this worker's shards.
//
// Watchers share the contents of what they get, and must not modify them.
type Monitor struct {
	ports    map[plan.Port]*tapPoint
	results  map[*dsl.Node]*Sampler
	rejected *Rejections

	running, shown nodeMap // see ShowAs
}

// Sample is part of the rows of an edge or a node.
type Sample struct {
	// Columns omits the columns that nothing reads, which the pipeline need not decode or carry.
	Columns []SampleColumn
	// Table is set if the rows are changes to a table. Key is then as in operators.Table.
	Table bool
	Key   []string

	Rows    []Row  // oldest first
	Skipped int64  // the rows since the previous Sample that are not in Rows
	Cursor  uint64 // for the next call of Results
}

// SampleColumn describes a column of a Sample.
type SampleColumn struct {
	Name string
	Type string // as a schema writes it
}

// Row is a copy of a row for display.
type Row struct {
	// Values is a JSON array with an element per column. Timestamps are in RFC 3339 and bytes in
	// base64. NaN and infinities are strings.
	Values    json.RawMessage
	EventTime time.Time // zero if it has none
	Retracted bool      // the row leaves its table
	// Truncated is set if a value was cut to 1 KiB, or to less after the row's first 16 KiB. A
	// truncated list or JSON value becomes a string.
	Truncated bool
}

func newMonitor(g *dsl.Graph) *Monitor {
	unused := preview.FindUnused(g)
	m := &Monitor{ports: map[plan.Port]*tapPoint{}, results: map[*dsl.Node]*Sampler{}, rejected: newRejections(g, unused)}
	shown := map[*dsl.Node]dsl.Edge{}
	for _, n := range g.Nodes {
		for _, e := range slices.Concat(plan.Outputs(n), slices.Concat(n.Inputs...)) {
			if m.ports[plan.PortOf(e)] == nil {
				m.ports[plan.PortOf(e)] = &tapPoint{edge: e, render: preview.Renderer{Hide: g.Hide, Unused: unused.On(e)}}
			}
		}
		if n.Kind == dsl.Sink {
			shown[n] = n.Inputs[0][0]
		} else if plan.Keyed(n) {
			shown[n] = dsl.Edge{From: n}
		}
	}
	for n, e := range shown {
		rate := min(resultRate, max(1, totalResultRate/len(shown)))
		m.results[n] = newSampler(m.ports[plan.PortOf(e)], recent.Limit{Burst: resultRows, PerSecond: rate}, max(1, rate/floodDivisor))
	}
	return m
}

// Results returns the committed rows of a sink or a keyed operator that follow a cursor, or false
// for any other node. The first cursor is 0.
//
// A node keeps its last 5000 rows. None are skipped while it averages up to 1000 rows per second,
// in bursts of up to 5000. Beyond that it samples 100 per second. More than five nodes divide the
// rates of five equally.
func (m *Monitor) Results(n *dsl.Node, after uint64) (Sample, bool) {
	s, ok := m.results[m.running.node(n)]
	if !ok {
		return Sample{}, false
	}
	return s.read(after), true
}

// ShowResults makes the open epoch's sampled results visible to watchers. No task may have begun the next epoch's
// output.
func (p *Progress) ShowResults() {
	for _, s := range p.results {
		s.writer.Commit()
	}
}

// DiscardResults forgets the open epoch's results, totals and losses.
func (p *Progress) DiscardResults() {
	p.ResetTotals()
	p.discardLosses()
	for _, s := range p.results {
		s.writer.Abort()
	}
}

// Sampler keeps a sample of rows that have the columns of one port.
type Sampler struct {
	header Sample // the columns and key of every Sample; it has no rows
	render preview.Renderer
	rows   *recent.Feed[Row]
	writer *recent.Writer[Row]
}

func newSampler(p *tapPoint, limit recent.Limit, floodRate int) *Sampler {
	s := &Sampler{render: p.render, rows: recent.NewFeed[Row](limit, floodRate)}
	s.writer = s.rows.NewWriter()
	for _, c := range p.edge.Schema().Columns {
		if !p.render.Unused[c.Name] {
			s.header.Columns = append(s.header.Columns, SampleColumn{c.Name, c.Type.String()})
		}
	}
	if plan.IsTable(p.edge) && !plan.CarriesRejected(p.edge) {
		s.header.Table = true
		if key := p.edge.From.Table.Key; !slices.ContainsFunc(key, func(name string) bool { return p.render.Unused[name] }) {
			s.header.Key = key
		}
	}
	return s
}

// fork returns a sampler for a shard, which adds to the same sample but commits on its own.
func (s Sampler) fork() *Sampler {
	s.writer = s.rows.NewWriter()
	return &s
}

// Offer samples the last rows of b. Sampling from the end never keeps a retraction without the row that replaces it.
func (s *Sampler) Offer(b *columnar.Batch) {
	s.writer.Offer(b.Len(), func(i int) (Row, int) {
		if b.Sel != nil {
			i = int(b.Sel[i])
		}
		row := Row{EventTime: eventTimeOf(b, i), Retracted: b.Back != nil && b.Back[i]}
		row.Values, row.Truncated = s.render.Array(b, i)
		return row, len(row.Values)
	})
}

func (s *Sampler) read(after uint64) Sample {
	sample := s.header
	sample.Rows, sample.Skipped, sample.Cursor = s.rows.Read(after)
	return sample
}

func eventTimeOf(b *columnar.Batch, row int) time.Time {
	if b.EventTime == nil {
		return time.Time{}
	}
	return eventtime.Time(b.EventTime[row])
}
