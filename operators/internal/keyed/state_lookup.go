package keyed

import (
	"slices"

	contract "github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// StateFormatter is a Migrator whose state can be read by key; see Config.State.
type StateFormatter interface {
	// Show appends the fields of a state, in the present format, to a buffer for each.
	Show(state []byte, fields []*columnar.Buffer) error
}

// StateSchemas returns the schemas of a contract.State with these fields. A field that is named like another column
// gets the prefix state_.
func (c Config) StateSchemas(fields []columnar.Column) (shown, stored *columnar.Schema, err error) {
	withKeys := func(fields ...columnar.Column) (*columnar.Schema, error) {
		columns := c.keyColumns()
		for _, f := range fields {
			for slices.ContainsFunc(columns, func(c columnar.Column) bool { return c.Name == f.Name }) {
				f = columnar.Member(f.Type, "state_"+f.Name)
			}
			columns = append(columns, f)
		}
		return columnar.NewSchema(columns...)
	}
	if shown, err = withKeys(fields...); err != nil {
		return nil, nil, err
	}
	stored, err = withKeys(columnar.Member(columnar.Type{Kind: columnar.String}, "format"), columnar.Member(columnar.Type{Kind: columnar.Bytes}, "state"))
	return shown, stored, err
}

// State implements contract.StateHolder.
func (o *operator) State() *contract.State { return o.config.State }

// StateReader implements contract.StateHolder.
func (o *operator) StateReader(stored bool) operators.KeyReader { return stateReader{o, stored} }

// stateReader reads the entries of an operator, and never its Cache.
type stateReader struct {
	*operator
	stored bool
}

func (r stateReader) ReadKey(partition int32, key []byte, out operators.Output) error {
	table := r.entries.Lookup(0)
	if table == nil {
		return nil
	}
	var c statestore.Cursor
	for c.Open(table, statestore.Span{Partition: partition, From: key, To: statestore.After(key)}); c.Next(); {
		for _, slot := range c.Slots {
			if err := r.emit(key, entryAt(c.Page, slot), out); err != nil {
				return err
			}
		}
	}
	return c.Err()
}

func (r stateReader) ListKeys(partition int32, from []byte, limit int) (keys [][]byte, err error) {
	return verb.LeastKeys(partition, from, limit, r.entries)
}

// emit emits the row of an entry, unless the entry has only a timer.
func (r stateReader) emit(key []byte, e entry, out operators.Output) error {
	state, err := r.formats.stateOf(e)
	if err != nil || len(state) == 0 {
		return err
	}
	b := &columnar.Batch{Schema: r.config.State.Shown, Rows: 1}
	if r.stored {
		b.Schema = r.config.State.Stored
	}
	columns, keys := verb.NewBuffers(b.Schema.Columns), len(r.results.keys)
	if err := columnar.DecodeKey(key, columns[:keys]); err != nil {
		return err
	}
	if r.stored {
		columns[keys].AppendString(r.formats.migrator.Format())
		columns[keys+1].AppendBytes(state)
	} else if err := r.handler.(StateFormatter).Show(state, columns[keys:]); err != nil {
		return err
	}
	for _, c := range columns {
		b.Cols = append(b.Cols, c.Array())
	}
	return out.Emit(b)
}
