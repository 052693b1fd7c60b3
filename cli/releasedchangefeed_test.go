package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// TestChangefeedOfAReleaseResumes: the release was killed within a transaction of MariaDB. Thousands of its
// rows waited in a join for the commit, and a changed row waited in an outbox. Stand-ins play the two
// databases here; conformance/mysql continues the same archive with real ones.
func TestChangefeedOfAReleaseResumes(t *testing.T) {
	t.Parallel()
	for _, archive := range stateArchives(t, "changefeed") {
		fromCheckpointAndChangelog(t, archive, func(t *testing.T, dir string) *background {
			read := func(name string) []byte {
				text, err := os.ReadFile(filepath.Join(filepath.Dir(archive), name))
				if err != nil {
					t.Fatal(err)
				}
				return text
			}
			data := filepath.Join(dir, "data")
			addr, node := server(t, data)
			bank := &bankStandIn{positions: slices.Collect(strings.Lines(string(read("changefeed.positions"))))}
			report := &reportStandIn{rows: map[string]string{}}
			verbs := &connectors.Registry{}
			if err := errors.Join(verbs.AddSource(bank.spec()), verbs.AddSink(report.spec())); err != nil {
				t.Fatal(err)
			}
			unused := func(string) (string, bool) { return "mysql://root@" + addr + "/test", true }
			g, err := dsl.Parse("changefeed.yaml", read("changefeed.yaml"), dsl.Catalog{Connectors: verbs, Getenv: unused})
			if err != nil {
				t.Fatal(err)
			}
			_, stop := runGraph(t, g, addr, data, node)
			defer stop()

			// Account, balance, the number and sum of its entries, and the sum of the balances that they have seen.
			// The target has account 4 already. The last row of 3 is the one in the outbox.
			want := []string{"1 8111 8002 8011 64888212", "2 422 3 222 846", "3 333 1 3 303"}
			node.waitFor(t, "a row for each changed account", func() bool { return t.Failed() || len(report.delivered()) >= len(want) })
			if got := report.delivered(); !slices.Equal(got, want) {
				t.Errorf("the sink has got %q, want %q", got, want)
			}
			return node
		})
	}
}

// bankStandIn is the source mysql, with a changefeed that yields the rest of changefeed.sql.
type bankStandIn struct {
	positions []string // what it expects from the engine, each with a newline
	schemas   map[string]*columnar.Schema
	rest      *connectors.ChangefeedRead
	idle      connectors.ChangefeedRead
}

func (b *bankStandIn) spec() *connectors.SourceSpec {
	builtin, _ := connectors.Default.Source("mysql")
	s := *builtin
	b.schemas = map[string]*columnar.Schema{}
	s.Plan = func(in connectors.SourceInput) (*connectors.SourcePlan, error) {
		plan, err := builtin.Plan(in)
		if err != nil {
			return nil, err
		}
		b.schemas[in.Name] = plan.Schema
		plan.Check, plan.Continuity = nil, nil
		plan.Changefeed.Open = b.open
		return plan, nil
	}
	return &s
}

func (b *bankStandIn) open(_ context.Context, members []connectors.Member) (connectors.ChangefeedReader, error) {
	var at [2]struct{ Offset, Time int64 }
	for i, m := range members {
		if string(m.Position)+"\n" != b.positions[i] {
			return nil, fmt.Errorf("member %d resumes at %s, want %s", i, m.Position, b.positions[i])
		}
		if err := json.Unmarshal(m.Position, &at[i]); err != nil {
			return nil, err
		}
	}
	const earlierEntries, longTransaction = 6, 8000
	begun, last := at[0].Time, at[0].Time+1 // the stamps of the two transactions
	accounts := [][3]int64{{1, 8111, begun}, {2, 422, last}}
	entries := slices.Repeat([][3]int64{{1, 1, begun}}, earlierEntries+longTransaction-int(at[1].Offset))
	entries = append(entries, [3]int64{2, 200, last})

	b.rest = &connectors.ChangefeedRead{Clock: last + 1, Members: []*connectors.Read{
		stampedRows(b.schemas["accounts"], at[0].Offset, accounts), stampedRows(b.schemas["entries"], at[1].Offset, entries),
	}}
	b.idle = connectors.ChangefeedRead{Clock: last + 1, Members: []*connectors.Read{
		stampedRows(b.schemas["accounts"], 0, nil), stampedRows(b.schemas["entries"], 0, nil),
	}}
	return b, nil
}

// stampedRows returns the last rows of a member. Each has two columns and a stamp.
func stampedRows(schema *columnar.Schema, offset int64, rows [][3]int64) *connectors.Read {
	batch := &columnar.Batch{Schema: schema, Rows: len(rows), Pos: &columnar.Positions{}}
	var columns [3][]int64
	for i, row := range rows {
		batch.Pos.Offset = append(batch.Pos.Offset, offset+int64(i))
		for c, value := range row {
			columns[c] = append(columns[c], value)
		}
	}
	for _, values := range columns[:2] {
		batch.Cols = append(batch.Cols, columnar.Integers(columnar.Type{Kind: columnar.Int64}, values))
	}
	return &connectors.Read{Batch: batch, Timestamps: columns[2], Next: []byte("the end"), AtEnd: true, Loaded: true}
}

func (b *bankStandIn) Read(ctx context.Context) (*connectors.ChangefeedRead, error) {
	if rest := b.rest; rest != nil {
		b.rest = nil
		return rest, nil
	}
	return &b.idle, wait.For(ctx, connectors.Linger)
}

func (*bankStandIn) Committed(context.Context, [][]byte) error { return nil }
func (*bankStandIn) Original(int, int) []byte                  { return nil }
func (*bankStandIn) Close() error                              { return nil }

// reportStandIn is the sink mysql, with a target that applies each delivery at once.
type reportStandIn struct {
	mu   sync.Mutex
	rows map[string]string // by account
}

func (r *reportStandIn) spec() *connectors.SinkSpec {
	builtin, _ := connectors.Default.Sink("mysql")
	s := *builtin
	s.Plan = func(in connectors.SinkInput) (*connectors.SinkPlan, error) {
		plan, err := builtin.Plan(in)
		if err != nil {
			return nil, err
		}
		plan.Check, plan.Outbox.Verify = nil, nil
		plan.Outbox.New = func(connectors.Env) (connectors.OutboxSink, error) { return r, nil }
		return plan, nil
	}
	return &s
}

func (r *reportStandIn) Deliver(ctx context.Context, d connectors.Delivery, _ func(connectors.RowID, error)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for b, err := range d.Batches(ctx) {
		if err != nil {
			return err
		}
		for row := range b.Rows {
			var values []string
			for _, column := range b.Cols {
				values = append(values, column.ValueStr(row))
			}
			r.rows[values[0]] = strings.Join(values, " ")
			if b.Back != nil && b.Back[row] {
				delete(r.rows, values[0])
			}
		}
	}
	return nil
}

func (*reportStandIn) Close() error { return nil }

func (r *reportStandIn) delivered() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Values(r.rows))
}
