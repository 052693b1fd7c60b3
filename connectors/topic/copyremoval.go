package topic

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/pertable"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// removedKeys tells which of a topic's keys a step removes. It undoes keyEncoder for the columns that decide that.
type removedKeys struct {
	step    *pertable.Step
	schema  *columnar.Schema // of the key
	columns []int            // all of those
	decoder codec.Decoder
	encoder columnar.KeyEncoder
	keys    columnar.Keys
	object  []byte
	err     error // set once a key cannot be read
}

func newRemovedKeys(step *pertable.Step) (_ *removedKeys, err error) {
	r, source := &removedKeys{step: step}, step.Next.Source
	var columns []columnar.Column
	var want []string
	for n, i := range source.Key {
		c := columnar.Column{Name: fmt.Sprint("k", n), Type: source.Columns[i].Type}
		c.Type.Nullable = true
		columns, r.columns = append(columns, c), append(r.columns, n)
		if slices.ContainsFunc(slices.Concat(step.Removed...), func(b reread.Bound) bool { return b.Column == source.Columns[i].Name }) {
			want = append(want, c.Name)
		}
	}
	r.schema, _ = columnar.NewSchema(columns...) // the names are distinct
	format, _ := codec.Lookup("json")
	r.decoder, err = format.NewDecoder(r.schema, want, spec.Config{Values: map[string]spec.Value{"zone": {Type: spec.Zone, Zone: time.UTC}}})
	return r, err
}

func (r *removedKeys) has(key []byte) bool {
	values := []json.RawMessage{key}
	var err error
	switch kind := r.schema.Columns[0].Type.Kind; {
	case len(r.columns) > 1:
		values = nil
		err = json.Unmarshal(key, &values)
	case kind == columnar.String, kind == columnar.Date:
		values[0], err = json.Marshal(string(key))
	}
	r.object = append(r.object[:0], `{"":0`...)
	for n, value := range values {
		r.object = fmt.Appendf(r.object, `,"k%d":%s`, n, value)
	}
	if err != nil || r.decoder.Decode(append(r.object, '}')) != nil {
		r.err = pertable.ErrStale
		return false
	}
	r.encoder.EncodeValues(r.decoder.Flush(), r.columns, &r.keys)
	return r.step.IsRemoved(r.keys.Key(0))
}
