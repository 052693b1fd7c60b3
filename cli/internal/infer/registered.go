package infer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

// maxSchemas is how many schemas of a sample are compared.
const maxSchemas = 100

// Framed reports whether the values of a sample name the schemas of a registry.
func Framed(records []Record) bool {
	i := slices.IndexFunc(records, func(r Record) bool { return r.Value != nil })
	if i < 0 {
		return false
	}
	id, _, _, err := codec.Unframe(records[i].Value, records[i].ValueSchema)
	const implausible = 1 << 24 // such as the zero byte of text in UTF-16
	return err == nil && (id.Number > 0 && id.Number < implausible || records[i].ValueSchema != nil)
}

// Registered returns the source of a topic whose records are Framed, or which has none but a subject. The
// newest record decides the columns; those that an older one lacks can be null. A topic that is compacted or
// has tombstones is a table, if its keys are registered too.
func Registered(ctx context.Context, registry codec.Registry, topic string, records []Record, whole, compacted bool) (*Source, error) {
	s := &Source{Topic: topic, Whole: whole && len(records) <= declaredRows}
	table := compacted || slices.ContainsFunc(records, isTombstone)
	records = records[:min(len(records), declaredRows)]
	env := codec.Env{Topic: topic, Registry: registry}
	if err := s.declareRegistered(ctx, env, records); err != nil {
		return nil, fmt.Errorf("cannot read topic %s: %w", topic, err)
	}
	if err := s.unwrapChanges(ctx, env, records); err != nil {
		return nil, fmt.Errorf("cannot read the keys of topic %s, which has Debezium's changes: %w", topic, err)
	}
	if table && s.Key == nil {
		return s, s.checkTable(ctx, env, records)
	}
	return s, s.checkDeclared(s.passOverRecords(ctx, env, records))
}

func (s *Source) declareRegistered(ctx context.Context, env codec.Env, records []Record) error {
	var newest *codec.Schema
	seen := map[codec.SchemaID]bool{}
	for _, r := range slices.Backward(records) {
		id, tail, payload, err := codec.Unframe(r.Value, r.ValueSchema)
		if err != nil || seen[id] || len(seen) == maxSchemas {
			continue // the check counts it
		}
		seen[id] = true
		registered, err := env.Registry.Schema(ctx, id)
		if errors.Is(err, codec.ErrNoSchema) {
			continue
		} else if err != nil {
			return err
		}
		if err := s.addRegistered(registered, slices.Concat(tail, payload)); err != nil {
			return err
		}
		newest = cmp.Or(newest, registered)
	}
	if newest != nil {
		return s.followAliases(ctx, env, newest)
	}
	latest, err := env.Registry.Version(ctx, env.Subject(), codec.Latest)
	if err != nil && len(seen) > 0 {
		return errors.New("the registry does not have the schemas that its records name; pass theirs with --registry")
	} else if err != nil {
		return fmt.Errorf("it is empty, and for subject %s: %w", env.Subject(), err)
	}
	return s.addRegistered(latest, nil)
}

// followAliases pins the schema that the columns come from if it renames fields, which older records
// would otherwise lack.
func (s *Source) followAliases(ctx context.Context, env codec.Env, newest *codec.Schema) error {
	if s.Format != "avro" || !strings.Contains(newest.Text, `"aliases"`) {
		return nil
	}
	switch latest, err := env.Registry.Version(ctx, env.Subject(), codec.Latest); {
	case err == nil && latest.Text == newest.Text:
		s.options = map[string]string{"version": "latest"}
	case errors.Is(err, codec.ErrTransient):
		return err
	default:
		s.notef("the schema has aliases; if older records use those names, set the format's subject and version to those of schema %d", newest.ID)
	}
	return nil
}

// addRegistered declares the columns of the first schema, and makes those nullable that a later one lacks.
func (s *Source) addRegistered(registered *codec.Schema, sample []byte) error {
	format, schema, err := columnsOf(registered, sample)
	if err != nil {
		return err
	}
	if s.Columns == nil {
		s.Format = format
		s.declare(schema)
	}
	for _, c := range s.Columns {
		if i := schema.Index(c.Name()); i < 0 || schema.Columns[i].Type.Nullable {
			c.Type.Nullable = true
		}
	}
	return nil
}

func columnsOf(registered *codec.Schema, sample []byte) (format string, _ *columnar.Schema, _ error) {
	language, err := codec.LanguageOf(registered)
	if err != nil {
		return "", nil, err
	}
	translator, err := language.NewTranslator(registered)
	if err != nil {
		return "", nil, err
	}
	schema, err := translator.Columns(sample)
	return language.Format, schema, err
}

// unwrapChanges declares the table inside Debezium's envelope, if that is what the columns are.
func (s *Source) unwrapChanges(ctx context.Context, env codec.Env, records []Record) error {
	has := func(name string) bool {
		return slices.ContainsFunc(s.Columns, func(c *Column) bool { return c.Path[0] == name })
	}
	if s.Format != "avro" || !has("op") || !has("before") || !has("after") || !has("source") {
		return nil
	}
	registered, _, err := keySchema(ctx, env, records)
	if err != nil {
		return err
	}
	_, key, err := columnsOf(registered, nil)
	if err != nil {
		return err
	}
	s.Format, s.options, s.Key = "debezium", map[string]string{"encoding": "avro"}, key.Names()
	s.Columns = slices.DeleteFunc(s.Columns, func(c *Column) bool { return c.Path[0] != "after" || len(c.Path) == 1 })
	for _, c := range s.Columns {
		c.Path = c.Path[1:]
		c.Type.Nullable = !slices.Contains(s.Key, c.Name())
	}
	return nil
}

func (s *Source) passOverRecords(ctx context.Context, env codec.Env, records []Record) pass {
	return func(rows func(*columnar.Batch, int32, string, []int64), failed func(string, int64, error)) error {
		n, err := s.node()
		if err != nil {
			return err
		}
		format, _ := codec.Lookup(s.Format)
		d, err := format.Decoder(n.Source.Schema, nil, s.Key, n.Format.Config)
		if err == nil {
			err = codec.Open(ctx, d, env)
		}
		if err != nil {
			return err
		}
		messages, ok := d.(codec.MessageDecoder)
		if !ok {
			return fmt.Errorf("this program's format %s does not read the schemas of a registry", s.Format)
		}
		for _, r := range records {
			place := fmt.Sprintf("partition %d, offset", r.Partition)
			if r.Value == nil && s.Key == nil {
				failed(place, r.Offset, errTombstone)
				continue
			}
			switch err := messages.DecodeMessage(ctx, &codec.Message{Key: r.Key, Value: r.Value, KeySchema: r.KeySchema, ValueSchema: r.ValueSchema}); {
			case codec.Halts(err):
				return err
			case err != nil:
				failed(place, r.Offset, err)
			default:
				rows(d.Flush(), r.Partition, place, []int64{r.Offset})
			}
		}
		return nil
	}
}
