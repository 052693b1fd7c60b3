package query

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/engine/internal/monitor"
)

// maxScrapeBytes bounds an answer whose keys are long.
const maxScrapeBytes = 64 << 20

// scrape is an answer to Prometheus under construction. The answer is either complete or an error, because a missing
// series looks like a key that was deleted.
type scrape struct {
	limit, series, size int
	gauges              [][]byte          // the text of each gauge, since the format requires a gauge's samples to stand together
	tables              map[string]string // the table of each gauge, by the gauge's name
}

// Metrics returns this worker's rows of some tables in Prometheus's text format.
func (s *Service) Metrics(ctx context.Context, names []string, limit int) ([]byte, error) {
	out := &scrape{limit: limit, tables: map[string]string{}}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		t, err := s.catalog().find(name)
		if err != nil {
			return nil, err
		}
		g, err := gaugesOf(s.graph.Name, t)
		if err == nil {
			err = out.begin(name, g)
		}
		if err != nil {
			return nil, err
		}
		seen := map[string]bool{}
		if err := s.scanOwn(ctx, t, g, func(row []byte) error { return out.add(name, g, row, seen) }); err != nil {
			return nil, err
		}
	}
	return slices.Concat(out.gauges...), nil
}

// scanOwn visits the rows of the state partitions that no other worker has.
func (s *Service) scanOwn(ctx context.Context, t *table, g *gauges, visit func(row []byte) error) error {
	for at := (position{}); at.partition < s.partitions(); {
		rows, err := s.readAtOwner(ctx, t, at.partition, s.scans, func(stage Stage) (Rows, error) {
			return s.scan(ctx, t, stage, page{limit: MaxPageRows, at: at, gauges: g})
		})
		if e, ok := errors.AsType[*TableError](err); ok && (e.Status == monitor.StatusStandby || e.Owner != nil && e.Owner.Worker != "") {
			at = position{partition: at.partition + 1}
			continue
		}
		for i := 0; err == nil && i < len(rows.Rows); i++ {
			err = visit(rows.Rows[i])
		}
		if err != nil || rows.Next == "" {
			return err
		}
		if at, err = t.position(rows.Next, s.partitions()); err != nil {
			return err
		}
	}
	return nil
}

// begin makes room for the gauges of a table.
func (s *scrape) begin(table string, g *gauges) error {
	for _, name := range g.names {
		if other := s.tables[name]; other != "" {
			return errorf(ErrNoMetrics, table, "the tables %s and %s would both have the metric %s; rename a table or a column", other, table, name)
		}
		s.tables[name], s.gauges = table, append(s.gauges, nil)
	}
	return nil
}

// add adds a row of the last table, as g has encoded it. seen has the labels of the table's earlier rows.
func (s *scrape) add(table string, g *gauges, row []byte, seen map[string]bool) error {
	lines := bytes.Split(row, []byte("\n"))
	labels := lines[0]
	before := s.series
	texts := s.gauges[len(s.gauges)-len(g.names):]
	for i, value := range lines[1:] {
		if len(value) == 0 {
			continue
		}
		if seen[string(labels)] {
			return errorf(ErrNoMetrics, table, `two keys of %s would be the series %s%.200s, since Prometheus cannot tell null from the empty text; `+
				`replace null before the rows are grouped, as in x ?? "unknown"`, table, g.names[i], labels)
		}
		if texts[i] == nil {
			texts[i] = fmt.Appendf(nil, "# TYPE %s gauge\n", g.names[i])
		}
		texts[i] = fmt.Appendf(texts[i], "%s%s %s\n", g.names[i], labels, value)
		s.series, s.size = s.series+1, s.size+len(g.names[i])+len(labels)+len(value)
		if s.series > s.limit {
			return errorf(ErrTooManySeries, table, "with %s the answer has more than %d series; scrape a table with fewer keys or columns, or raise limit", table, s.limit)
		}
		if s.size > maxScrapeBytes {
			return errorf(ErrTooManySeries, table, "with %s the answer has more than %d MiB; scrape a table with fewer or shorter keys", table, maxScrapeBytes>>20)
		}
	}
	if s.series > before {
		seen[string(labels)] = true
	}
	return nil
}
