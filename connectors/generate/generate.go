// Package generate implements the `generate` source, which produces deterministic synthetic rows
// for examples, tests and benchmarks.
//
// Row n of a split depends only on the seed, the split and n, so a position is just n.
package generate

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() { connectors.RegisterSource(naming.Builtin(verbSpec)) }

//go:embed source.md
var sourceDoc string

// verbSpec declares the source.
var verbSpec = &connectors.SourceSpec{
	Name:    "generate",
	Summary: "Generates deterministic synthetic rows.",
	Doc:     sourceDoc,
	Fields: []spec.Field{
		{Name: "rows", Type: spec.Int, Min: "0", Doc: "how many rows to generate over all splits; 0 or absent: no end"},
		{Name: "splits", Type: spec.Int, Default: "1", Min: "1", Max: "1024", Doc: "the number of splits"},
		{Name: "rate", Type: spec.Int, Min: "0", Doc: "rows per second over all splits; 0 or absent: as fast as they are read"},
		{Name: "seed", Type: spec.Int, Default: "1", Doc: "a different seed gives different rows"},
		{Name: "fields", Type: spec.List, Required: true, Doc: "the columns", Fields: fieldSpec},
	},
	Example: `clicks:
  generate:
    rows: 1000
    fields:
      - {name: ad, kind: choice, values: [a, b, c]}
      - {name: price, kind: int, min: 1, max: 100}
      - {name: at, kind: time, start: "2026-01-01T00:00:00Z", step: 10ms, jitter: 2s}
  event_time: {field: at, out_of_order: 2s}`,
	Plan: plan,
}

// source is the checked configuration. It never changes, so all readers share it.
type source struct {
	name   string
	rows   int64 // 0: no end
	splits int64
	rate   int64 // rows per second, 0: no limit
	seed   uint64
	fields []field
	schema *columnar.Schema
	env    connectors.Env
}

func plan(in connectors.SourceInput) (*connectors.SourcePlan, error) {
	s := &source{
		name: in.Name, rows: in.Config.Get("rows").Int, splits: in.Config.Get("splits").Int,
		rate: in.Config.Get("rate").Int, seed: uint64(in.Config.Get("seed").Int),
	}
	var columns []columnar.Column
	var faults spec.Errors
	for _, cfg := range in.Config.Get("fields").List {
		f, err := parseField(cfg)
		if err != nil {
			faults = append(faults, err)
			continue
		}
		s.fields = append(s.fields, f)
		columns = append(columns, columnar.Column{Name: f.name, Type: f.typ})
	}
	if len(faults) > 0 {
		return nil, faults
	}
	schema, err := columnar.NewSchema(columns...)
	if err != nil {
		return nil, spec.Errorf(in.Config.Get("fields").Pos, "duplicate-column", "%v", err)
	}
	if in.Schema != nil && !in.Schema.Equal(schema) {
		return nil, spec.Errorf(in.Config.Pos, "schema-mismatch", "the fields produce %s, but the schema is %s; leave the schema out", schema, in.Schema)
	}
	s.schema = schema
	return &connectors.SourcePlan{
		Schema: schema, Bounded: s.rows > 0, Rereads: true,
		New: func(env connectors.Env, _ []string) (connectors.Source, error) {
			own := *s
			own.env = env
			return &own, nil
		},
	}, nil
}

// Splits implements connectors.Source.
func (s *source) Splits(context.Context) ([]connectors.Split, error) {
	all := make([]connectors.Split, s.splits)
	for i := range all {
		all[i] = connectors.Split{ID: fmt.Sprint(i), Partition: int32(i)}
	}
	return all, nil
}

// Open implements connectors.Source.
func (s *source) Open(_ context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	return s.open(split, pos, s.share(split))
}

// Replay implements connectors.Replayer. It ignores the rate.
func (s *source) Replay(_ context.Context, split connectors.Split, from, until []byte) (connectors.Reader, error) {
	end, err := rowAt(split, until)
	if err != nil {
		return nil, err
	}
	unlimited := *s
	unlimited.rate = 0
	return unlimited.open(split, from, end)
}

// Extent implements connectors.Replayer.
func (s *source) Extent(_ context.Context, split connectors.Split, until []byte) (connectors.Extent, error) {
	end, err := rowAt(split, until)
	return connectors.Extent{Rows: end, Ended: end >= s.share(split)}, err
}

// Restarts reports that a split which is opened without a position has its rows again.
func (s *source) Restarts(connectors.Split, []byte) bool { return true }

// rowAt decodes a position.
func rowAt(split connectors.Split, pos []byte) (int64, error) {
	if pos == nil {
		return 0, nil
	}
	if len(pos) != 8 {
		return 0, fmt.Errorf("position %x of split %s is not a row number", pos, split.ID)
	}
	return int64(binary.BigEndian.Uint64(pos)), nil
}

// share returns a split's number of rows.
func (s *source) share(split connectors.Split) int64 {
	if s.rows == 0 {
		return math.MaxInt64
	}
	return (s.rows + s.splits - 1 - int64(split.Partition)) / s.splits
}

func (s *source) open(split connectors.Split, pos []byte, end int64) (connectors.Reader, error) {
	row, err := rowAt(split, pos)
	if err != nil {
		return nil, err
	}
	r := &reader{source: s, split: int64(split.Partition), row: row, end: end}
	for _, f := range s.fields {
		r.cols = append(r.cols, columnar.NewBuffer(f.typ, batchRows))
	}
	r.began, r.first = time.Now(), r.row
	r.pos = columnar.Positions{Source: s.name, Split: split.ID, Partition: split.Partition}
	return r, nil
}

// Close implements connectors.Source.
func (s *source) Close() error { return nil }

// batchRows limits the rows of one Read.
const batchRows = 2048

// reader generates one split. Row i of split s is row i*splits+s of the whole source.
type reader struct {
	*source
	split int64
	row   int64 // next
	end   int64 // exclusive
	cols  []*columnar.Buffer
	pos   columnar.Positions
	read  connectors.Read
	batch columnar.Batch

	began time.Time
	first int64
	limit int // see LimitRows; 0 for none
}

var _ connector.PacedReader = (*reader)(nil)

// LimitRows implements connector.PacedReader.
func (r *reader) LimitRows(rows int) { r.limit = min(rows, batchRows) }

// Read implements connectors.Reader.
func (r *reader) Read(ctx context.Context) (*connectors.Read, error) {
	left := min(int64(r.env.BatchRows(cmp.Or(r.limit, batchRows), int(r.splits))), r.end-r.row)
	if left <= 0 {
		return nil, io.EOF
	}
	began := time.Now()
	n, err := r.due(ctx, left)
	waited := time.Since(began)
	if err != nil {
		return nil, err
	}
	for i := range r.cols {
		r.cols[i].Reset(r.fields[i].typ)
	}
	r.pos.Offset = r.pos.Offset[:0]
	for range n {
		global := r.row*r.splits + r.split
		rng := random(r.seed, uint64(global))
		for i := range r.fields {
			r.fields[i].append(r.cols[i], &rng, global)
		}
		r.pos.Offset = append(r.pos.Offset, r.row)
		r.row++
	}
	r.batch = columnar.Batch{Schema: r.schema, Rows: int(n), Pos: &r.pos}
	for _, c := range r.cols {
		r.batch.Cols = append(r.batch.Cols, c.Array())
	}
	r.read = connectors.Read{Batch: &r.batch, Next: binary.BigEndian.AppendUint64(nil, uint64(r.row)), Waited: waited, Loaded: r.rows == 0}
	return &r.read, nil
}

// due returns how many rows the rate allows now, waiting up to connectors.Linger for one.
func (r *reader) due(ctx context.Context, left int64) (int64, error) {
	if r.rate == 0 {
		return left, ctx.Err()
	}
	perSplit := float64(r.rate) / float64(r.splits)
	made := float64(r.row - r.first)
	// The time alone decides whether the next row is due. At that very time, the count of due rows can round to none.
	next := time.Duration((made + 1) / perSplit * float64(time.Second))
	if early := next - time.Since(r.began); early > 0 {
		if wait.For(ctx, min(early, connectors.Linger)) != nil || time.Since(r.began) < next {
			return 0, ctx.Err()
		}
	}
	return min(max(int64(time.Since(r.began).Seconds()*perSplit-made), 1), left), nil
}

// Committed implements connectors.Reader.
func (r *reader) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Reader.
func (r *reader) Close() error { return nil }

var (
	_ connectors.Replayer = (*source)(nil)
	_ connector.Restarter = (*source)(nil)
)
