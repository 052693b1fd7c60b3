package topic

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// decoding is how a source turns records into rows.
type decoding struct {
	format   *codec.Format
	config   spec.Config
	row      *columnar.Schema
	value    *columnar.Schema // the row without the columns that keys gives
	tableKey []string
	keys     *keyFormat // nil: the records' keys are not decoded

	changes bool // the format encodes deletes
	opens   bool // a decoder is a codec.Opener
	// undeletable is the error of a table's tombstones if they cannot name their row.
	undeletable error
	// newTombstoneKeys is set for a table whose key columns are all in the records' values.
	newTombstoneKeys func() (*tombstoneKeys, error)
}

func planDecoding(in connectors.SourceInput) (*decoding, error) {
	f, fault := lookup(in.Format, in.Config)
	if fault != nil {
		return nil, fault
	}
	row, err := f.Schema(in.Schema, in.Format.Config)
	if err != nil {
		return nil, err
	}
	d := &decoding{format: f, config: in.Format.Config, row: row, value: row, tableKey: in.Key}
	if err := d.planKeys(in.Config); err != nil {
		return nil, err
	}
	values, keys, err := d.decoders(nil)
	if err != nil {
		return nil, err
	}
	_, d.changes = values.(codec.ChangeDecoder)
	if _, ok := values.(codec.Nuller); in.Table && !d.changes && !ok {
		return nil, spec.Errorf(in.Config.Pos, "format", "the format %s has no rows that are deleted, which a table needs", in.Format.Name)
	}
	if in.Table && !d.changes && keys == nil {
		if err := d.planTombstones(); err != nil {
			return nil, err
		}
	}
	_, opens := values.(codec.Opener)
	d.opens = opens || keys != nil
	return d, nil
}

// planTombstones decides how a tombstone names its row, if neither the format nor key_format reads the records' keys.
func (d *decoding) planTombstones() error {
	create := func() (*tombstoneKeys, error) { return newTombstoneKeys(d.row, d.tableKey, d.config.Values["zone"]) }
	keys, err := create()
	if keys != nil {
		d.newTombstoneKeys = create
	} else {
		d.undeletable = keyInValue(d.row, d.tableKey)
	}
	return err
}

// keyInValue returns the error of a tombstone if a key column is read from the value, which it lacks.
func keyInValue(value *columnar.Schema, key []string) error {
	for _, name := range key {
		if value.Index(name) >= 0 {
			return fmt.Errorf("the tombstone deletes nothing, because the key column %s is read from the value; "+
				"set the topic's key_format, or if keys are text, replace the column with record: {%[1]s: key}", name)
		}
	}
	return nil
}

func (d *decoding) planKeys(cfg spec.Config) (err error) {
	if d.keys, err = planKeyFormat(cfg, d.row, d.tableKey); d.keys == nil || err != nil {
		return err
	}
	pos := cfg.Values[keyFormatOption].Pos
	switch {
	case d.format.NewChanges != nil:
		return spec.Errorf(pos, "format", "the format %s reads the records' keys itself, so it takes no key_format", d.format.Name)
	case len(d.keys.columns) == 0:
		e := spec.Errorf(pos, "table-missing", "key_format reads the key columns of a table, but the schema has none")
		e.Hint = "declare the key's fields in schema, and name them in table: {key: id}"
		return e
	}
	d.value, err = d.keys.rest(d.row)
	return err
}

// decoders returns the decoders of a partition, which are not open yet. keys may be nil.
func (d *decoding) decoders(want []string) (values codec.Decoder, keys *keyColumns, err error) {
	if values, err = d.format.Decoder(d.value, want, d.tableKey, d.config); err == nil && d.keys != nil {
		keys, err = d.keys.newDecoder(d.row)
	}
	return values, keys, err
}

// prepare is codec.Open or codec.Check.
type prepare func(ctx context.Context, codec any, env codec.Env) error

// prepared returns decoders that do has been called for.
func (d *decoding) prepared(ctx context.Context, env codec.Env, want []string, do prepare) (codec.Decoder, *keyColumns, error) {
	values, keys, err := d.decoders(want)
	if err != nil {
		return nil, nil, err
	}
	if err = do(ctx, values, env); keys != nil && !errors.Is(err, codec.ErrTransient) {
		err = errors.Join(err, do(ctx, keys.decoder, forKeys(env)))
	}
	return values, keys, err
}

// setMessage describes a record to a codec.MessageDecoder. Of several headers with a name, the last counts.
func setMessage(m *codec.Message, rec *record.Record) error {
	m.Key = rec.Key
	m.Value = rec.Value
	m.KeySchema = nil
	m.ValueSchema = nil
	if rec.HeaderCount == 0 {
		return nil
	}
	all := rec.Headers()
	for all.Next() {
		switch string(all.Key) {
		case codec.KeySchemaHeader:
			m.KeySchema = all.Value
		case codec.ValueSchemaHeader:
			m.ValueSchema = all.Value
		}
	}
	return all.Err()
}
