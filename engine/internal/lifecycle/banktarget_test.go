package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// The sink `bank` is atomic. Its target keeps every version that a reader could have seen.

// unfit is the value that a picky target rejects.
const unfit = -777

func init() {
	connectors.RegisterSink(&connectors.SinkSpec{
		Name: "bank", Tables: true, Fields: []spec.Field{{Name: "backlog", Type: spec.Int}},
		Plan: func(in connectors.SinkInput) (*connectors.SinkPlan, error) {
			p := &connectors.OutboxPlan{Atomic: true, Extendable: in.Table, MaxRows: 5, MaxBacklog: in.Config.Get("backlog").Int}
			p.New = func(env connectors.Env) (connectors.OutboxSink, error) { return bankSink{bankOf(env), in}, nil }
			if len(in.Key) == 1 {
				p.Keys = func(_ context.Context, env connectors.Env, emit func(*columnar.Batch) error) error {
					return emit(bankSink{bankOf(env), in}.keys())
				}
			}
			return &connectors.SinkPlan{Outbox: p}, nil
		},
	})
}

type bankTarget struct {
	markers  map[connectors.UID]int64
	rows     map[int64]string // by key; those of a stream are numbered
	versions []string
}

// target needs the bank's lock.
func (b *bank) target(name string) *bankTarget {
	if b.targets[name] == nil {
		b.targets[name] = &bankTarget{markers: map[connectors.UID]int64{}, rows: map[int64]string{}}
	}
	return b.targets[name]
}

func (b *bank) versions(sink string) (all []string) {
	b.locked(func() { all = slices.Clone(b.target(sink).versions) })
	return all
}

func versionOf(rows []string) string { return strings.Join(slices.Sorted(slices.Values(rows)), "; ") }

type bankSink struct {
	*bank
	in connectors.SinkInput
}

func (s bankSink) Deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) error {
	var changes []func(rows map[int64]string)
	var ids []connectors.RowID
	for b, err := range d.Batches(ctx) {
		if err != nil {
			return err
		}
		for row := range b.Rows {
			changes, ids = append(changes, s.change(b.Batch, row)), append(ids, connectors.RowID{Offset: b.Offset, Row: int32(row)})
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.target(s.in.Name)
	if marker := max(t.markers[d.UID], d.Start); marker == d.From || d.Resent && marker > d.From && marker < d.To {
		rows := maps.Clone(t.rows)
		for i, apply := range changes {
			if ids[i].Offset >= marker {
				apply(rows)
			}
		}
		version := versionOf(slices.Collect(maps.Values(rows)))
		if s.picky && strings.Contains(version, fmt.Sprint(unfit)) {
			rowError(ids[0], errors.New("a value does not fit"))
			return nil
		}
		t.rows, t.markers[d.UID], t.versions = rows, d.To, append(t.versions, version)
	} else if marker < d.To {
		return fmt.Errorf("a delivery has the offsets %d to %d, and the last one ended at %d", d.From, d.To, marker)
	}
	if rand.N(10) == 0 {
		return errUnavailable // the reply is lost
	}
	return nil
}

func (s bankSink) change(b *columnar.Batch, row int) func(map[int64]string) {
	var values []string
	for i, c := range b.Schema.Columns {
		if c.Type.Kind == columnar.Int64 {
			values = append(values, b.Cols[i].ValueStr(row))
		}
	}
	key, text := int64(0), strings.Join(values, " ")
	if len(s.in.Key) > 0 {
		key = must(strconv.ParseInt(values[0], 10, 64))
	}
	switch {
	case !s.in.Table:
		return func(rows map[int64]string) { rows[int64(len(rows))] = text }
	case b.Back != nil && b.Back[row]:
		return func(rows map[int64]string) { delete(rows, key) }
	}
	return func(rows map[int64]string) { rows[key] = text }
}

func (s bankSink) keys() *columnar.Batch {
	column := s.in.Schema.Columns[0]
	b, keys := &columnar.Batch{Schema: must(columnar.NewSchema(column))}, columnar.NewBuffer(column.Type, 0)
	s.locked(func() {
		for key := range s.target(s.in.Name).rows {
			keys.AppendInt64(key)
		}
	})
	b.Rows, b.Cols = keys.Len(), append(b.Cols, keys.Array())
	return b
}

func (bankSink) Close() error { return nil }
