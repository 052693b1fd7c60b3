package engine

import (
	"context"
	"encoding/binary"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
)

// paddedTable is a database that adds a space to each key, unless its position ends with renewedMark.
type paddedTable struct{ rows []memRow }

const renewedMark = "+"

func (*paddedTable) outdated(position []byte) ([]byte, string) {
	if strings.HasSuffix(string(position), renewedMark) {
		return nil, ""
	}
	return append(slices.Clone(position), renewedMark...), "keys with spaces"
}

func (p *paddedTable) read(ctx context.Context, from []byte, rows []memRow, renewed bool) (connectors.Reader, error) {
	db := &database{}
	for _, row := range rows {
		if !renewed {
			row.key += " "
		}
		db.reads = append(db.reads, dbRead{rows: []memRow{row}})
	}
	r, err := db.Open(ctx, connectors.Split{}, from)
	if renewed {
		r = renewedReader{r}
	}
	return r, err
}

func (p *paddedTable) Open(ctx context.Context, _ connectors.Split, pos []byte) (connectors.Reader, error) {
	return p.read(ctx, pos, p.rows, strings.HasSuffix(string(pos), renewedMark))
}

func (p *paddedTable) Replay(ctx context.Context, _ connectors.Split, from, until []byte) (connectors.Reader, error) {
	return p.read(ctx, from, p.rows[:binary.BigEndian.Uint64(until)], strings.HasSuffix(string(until), renewedMark))
}

func (p *paddedTable) Extent(context.Context, connectors.Split, []byte) (connectors.Extent, error) {
	return connectors.Extent{Rows: int64(len(p.rows))}, nil
}

func (*paddedTable) Splits(ctx context.Context) ([]connectors.Split, error) {
	return new(database).Splits(ctx)
}

func (*paddedTable) Close() error { return nil }

type renewedReader struct{ connectors.Reader }

func (r renewedReader) Read(ctx context.Context) (*connectors.Read, error) {
	got, err := r.Reader.Read(ctx)
	if err == nil {
		got.Next = append(got.Next, renewedMark...)
	}
	return got, err
}

// An earlier release kept the spaces of a char(n) key. Its state must meet no key without them, until all of it is rebuilt.
func TestAnOutdatedSourceIsRenewedWithItsState(t *testing.T) {
	t.Parallel()
	const file = `
pipeline: padded
sources:
  db: {db: {}, table: key}
operators:
  sums: {from: db, aggregate: {by: key, compute: {total: sum(value)}}}
sinks:
  out: {from: sums, topic: out}
`
	cluster, db, verbs := newCluster(t), &paddedTable{}, &connectors.Registry{}
	noError(t, verbs.AddSink(topic.SinkSpec))
	noError(t, verbs.AddSource(&connectors.SourceSpec{Name: "db", Plan: func(connectors.SourceInput) (*connectors.SourcePlan, error) {
		return &connectors.SourcePlan{Schema: memSchema, Bounded: true, Changes: true, Outdated: db.outdated,
			New: func(connectors.Env, []string) (connectors.Source, error) { return db, nil }}, nil
	}}))
	for i, step := range []struct {
		sum, rebuild, want string
		unneeded           bool
	}{
		{"value", "", `{"key":"a ","total":1}`, false},
		{"2 * value", "sums", `{"key":"a ","total":4}`, false}, // the table stays
		{"2 * value", "db", `{"key":"a","total":6}`, false},
		{"2 * value", "db", `{"key":"a","total":8}`, true},
	} {
		db.rows = append(db.rows, memRow{key: "a", value: int64(i + 1), at: int64(i + 1)})
		g, err := dsl.Parse("test.yaml", []byte(strings.Replace(file, "sum(value)", "sum("+step.sum+")", 1)), dsl.Catalog{Connectors: verbs})
		noError(t, err)
		var log strings.Builder
		p, err := open(Options{Graph: g, Cluster: cluster, StateDir: t.TempDir(), State: &StatePolicy{Rebuild: strings.Fields(step.rebuild)},
			Logger: slog.New(slog.NewTextHandler(&log, nil))})
		noError(t, err)
		noError(t, p.Run(t.Context()))
		p.Close()
		table := map[string]string{}
		eachRecord(t, cluster, "out", false, func(key, value string, deleted bool) {
			if table[key] = value; deleted {
				delete(table, key)
			}
		})
		if got := slices.Collect(maps.Values(table)); !slices.Equal(got, []string{step.want}) || strings.Contains(log.String(), "is not needed") != step.unneeded {
			t.Errorf("run %d: got %q, want %s\n%s", i+1, got, step.want, &log)
		}
	}
}
