package embedded

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/program"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// startPoll is how often Get looks whether a pipeline has started.
	startPoll = 5 * time.Millisecond
	// failoverPoll is how often Get tries again while a key has no owner that answers. It gives up after failoverTimeout,
	// which allows for several sessions of the group.
	failoverPoll    = 50 * time.Millisecond
	failoverTimeout = time.Minute
)

// Get returns the committed rows of a key. Package millrace documents it.
func Get[T any](ctx context.Context, w *Worker, name string, key []any) ([]T, error) {
	table, err := w.pipeline.Table(name)
	if err != nil {
		return nil, err
	}
	decoder, err := cachedDecoder[T](w, table)
	if err != nil {
		return nil, err
	}
	values := make([]engine.KeyValue, len(key))
	for i, v := range key {
		if i < len(table.Key) && !fitsKey(v, table.Key[i].Type) {
			return nil, fmt.Errorf("read %s: the key column %s is %s, which Go's %T does not fit", name, table.Key[i].Name, table.Key[i].Type, v)
		}
		if v, err = bind.Basic(v); err != nil {
			return nil, fmt.Errorf("read %s: key %d: %w", name, i+1, err)
		}
		values[i] = keyValue(v)
	}
	rows, err := w.get(ctx, decoder.from, values)
	if e, ok := errors.AsType[*engine.TableError](err); ok && decoder.from != name {
		e.Table, e.Message = name, strings.ReplaceAll(e.Message, decoder.from, name)
	}
	switch {
	case err != nil:
		return nil, err
	case rows.Truncated:
		return nil, fmt.Errorf("read %s: the key has more than the %d rows that fit an answer", name, len(rows.Rows))
	}
	return decoder.decode(rows.Rows)
}

type decoderKey struct {
	table string
	value reflect.Type
}

// tableDecoder holds the results of decoderOf.
type tableDecoder[T any] struct {
	from   string
	decode func([]json.RawMessage) ([]T, error)
}

// cachedDecoder calls decoderOf until it has succeeded once for a table and a type.
func cachedDecoder[T any](w *Worker, table engine.Table) (d tableDecoder[T], err error) {
	key := decoderKey{table.Name, reflect.TypeFor[T]()}
	if known, ok := w.decoders.Load(key); ok {
		return known.(tableDecoder[T]), nil
	}
	if d.from, d.decode, err = decoderOf[T](w.graph, table); err == nil {
		w.decoders.Store(key, d)
	}
	return d, err
}

// decoderOf returns the table to read for values of T, and the function that converts its rows.
func decoderOf[T any](g *dsl.Graph, table engine.Table) (from string, decode func([]json.RawMessage) ([]T, error), err error) {
	node, schema := findRows(g, table.Name)
	if node == nil {
		return "", nil, fmt.Errorf("read %s: that is no name in the pipeline; give the name of the operator", table.Name)
	}
	state := stateOf(node, table.Name)
	if state != nil && state.Type == reflect.TypeFor[T]() {
		return table.Name + operator.StoredSuffix, func(rows []json.RawMessage) ([]T, error) { return decodeStates[T](state, rows) }, nil
	}
	if state != nil {
		schema = state.Shown
	}
	if schema, err = readable(schema, table); err != nil {
		return "", nil, err
	}
	out, err := program.NewOutput[T](schema, nil)
	if err != nil && state != nil {
		err = fmt.Errorf("%w; its state has the type %s", err, state.Type)
	}
	if err != nil {
		return "", nil, program.Mismatch(node, err)
	}
	return table.Name, out.FromJSON, nil
}

// get reads a key, once the pipeline has started. With Advertise it asks the key's owner, and waits through a failover.
func (w *Worker) get(ctx context.Context, table string, key []engine.KeyValue) (engine.Rows, error) {
	for failing := (time.Time{}); ; {
		if err := w.Link.Err(); err != nil {
			return engine.Rows{}, err
		}
		rows, err := w.pipeline.Get(ctx, table, key...)
		e, ok := errors.AsType[*engine.TableError](err)
		if !ok || !errors.Is(e, engine.ErrUnavailable) {
			return rows, err
		}
		pause := startPoll
		if e.Owner != nil || lasting(e.Status) {
			again := w.address.url != ""
			if failing.IsZero() {
				failing = time.Now()
			}
			switch {
			case e.Owner == nil || e.Owner.Worker == "":
			case again:
				rows, again, err = w.askOwner(ctx, e, key)
			default:
				e.Message += ", or open every replica with Advertise"
			}
			if !again || time.Since(failing) > failoverTimeout {
				return rows, err
			}
			pause = failoverPoll
		}
		if stopped := wait.For(ctx, pause); stopped != nil {
			return rows, fmt.Errorf("%w: %w", err, stopped)
		}
	}
}

// lasting reports whether a worker can keep a status for any time, in which it answers no reads.
func lasting(s engine.Status) bool { return s == engine.StatusStandby || s == engine.StatusRetrying }

// findRows returns the node and the columns of a name that engine.Pipeline.Table knows. A sink yields to a namesake.
func findRows(g *dsl.Graph, name string) (node *dsl.Node, schema *columnar.Schema) {
	for _, n := range g.Nodes {
		if n.Name == name && (node == nil || n.Kind != dsl.Sink) {
			node, schema = n, n.Schema
		}
		for port, columns := range n.Ports {
			if n.Name+"."+port == name {
				return n, columns
			}
		}
	}
	return node, schema
}

// readable returns the part of a schema that a table has.
func readable(s *columnar.Schema, t engine.Table) (*columnar.Schema, error) {
	return columnar.NewSchema(slices.DeleteFunc(slices.Clone(s.Columns), func(c columnar.Column) bool {
		return !slices.ContainsFunc(t.Columns, func(shown engine.SampleColumn) bool { return shown.Name == c.Name })
	})...)
}

// fitsKey reports whether a value can be that of a key column. The engine takes keys as text, and so cannot tell 1 from "1".
func fitsKey(key any, columnType string) bool {
	want, err := columnar.ParseType(columnType)
	if key == nil || err != nil {
		return true // for the engine to judge
	}
	layout, err := bind.OfType(reflect.TypeOf(key))
	if err != nil || !layout.Single() {
		return false
	}
	have := layout.Schema().Columns[0].Type.Kind
	fractional := func(k columnar.Kind) bool { return k == columnar.Float64 || k == columnar.Decimal }
	return have == want.Kind || fractional(want.Kind) && (have == columnar.Int64 || fractional(have))
}

// keyValue writes a value as a row's JSON has it. It ignores the String method of a named type, as a column does.
func keyValue(key any) engine.KeyValue {
	v, text := reflect.Indirect(reflect.ValueOf(key)), ""
	switch {
	case !v.IsValid():
		return engine.KeyValue{Null: true}
	case v.Kind() == reflect.String:
		text = v.String()
	case v.Kind() == reflect.Bool:
		text = fmt.Sprint(v.Bool())
	case v.CanInt() && v.Type() != reflect.TypeFor[bind.Date]():
		text = fmt.Sprint(v.Int())
	case v.CanUint():
		text = fmt.Sprint(v.Uint())
	case v.CanFloat():
		text = fmt.Sprint(v.Float())
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		text = base64.StdEncoding.EncodeToString(v.Bytes())
	case v.CanConvert(reflect.TypeFor[time.Time]()):
		text = v.Convert(reflect.TypeFor[time.Time]()).Interface().(time.Time).Truncate(time.Microsecond).Format(time.RFC3339Nano)
	default:
		text = fmt.Sprint(v) // a Decimal or Date
	}
	return engine.KeyValue{Text: text}
}
