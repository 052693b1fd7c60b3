package infer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/schemas/framed"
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
// newest schema decides the columns; those that an older one lacks can be null. Records of several types get
// the columns of each, and one that names the type. A topic that is compacted or
// has tombstones is a table, if its keys are registered too.
func Registered(ctx context.Context, registry codec.Registry, topic string, records []Record, whole, compacted bool) (*Source, error) {
	return (&Source{Topic: topic}).fromRegistry(ctx, registry, records, whole, compacted)
}

func (s *Source) fromRegistry(ctx context.Context, registry codec.Registry, records []Record, whole, compacted bool) (*Source, error) {
	topic := s.Topic
	s.Whole = whole && len(records) <= declaredRows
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

// variant is a schema of a sample, or one of its messages.
type variant struct {
	schema   *codec.Schema
	typeName string // as in codec.TypeNamer
	sample   []byte
	topic    string // of the sample
}

// variantsIn returns the variants that records have, the last record's first, and whether any names a schema.
func variantsIn(ctx context.Context, env codec.Env, records []Record) (all []variant, named bool, _ error) {
	type known struct {
		schema *codec.Schema // nil if the registry lacks it
		namer  codec.TypeNamer
	}
	seen, subject := map[codec.SchemaID]known{}, env.Subject()
	for _, r := range slices.Backward(records) {
		id, tail, payload, err := codec.Unframe(r.Value, r.ValueSchema)
		id.Subject = subject
		k, ok := seen[id]
		if err != nil || !ok && len(seen) == maxSchemas {
			continue // the check counts it
		}
		if !ok {
			if k.schema, err = env.Registry.Schema(ctx, id); err == nil {
				translator, _ := framed.Translator(k.schema) // addRegistered reports its error
				k.namer, _ = translator.(codec.TypeNamer)
			} else if !errors.Is(err, codec.ErrNoSchema) {
				return nil, true, err
			}
			seen[id] = k
		}
		v := variant{schema: k.schema, sample: slices.Concat(tail, payload), topic: r.Topic}
		if k.namer != nil {
			v.typeName = k.namer.TypeName(v.sample)
		}
		same := func(other variant) bool {
			return other.schema == v.schema && (other.typeName == v.typeName || v.typeName == "")
		}
		if v.schema != nil && len(all) < maxSchemas && !slices.ContainsFunc(all, same) {
			all = append(all, v)
		}
	}
	return all, len(seen) > 0, nil
}

func (s *Source) declareRegistered(ctx context.Context, env codec.Env, records []Record) error {
	variants, named, err := variantsIn(ctx, env, records)
	if err != nil {
		return err
	}
	several := topicname.Selection(env.Topic).IsSeveral()
	if several && variants != nil { // the topic with the newest schema decides the columns
		env.Topic = slices.MaxFunc(variants, func(a, b variant) int { return cmp.Compare(a.schema.ID, b.schema.ID) }).topic
	}
	versions, err := env.Registry.Versions(ctx, env.Subject())
	switch {
	case variants != nil && errors.Is(err, codec.ErrTransient):
		return err
	case variants != nil:
	case err != nil && named:
		return errors.New("the registry does not have the schemas that its records name; pass theirs with --registry")
	case err != nil:
		return fmt.Errorf("it is empty, and for subject %s: %w", env.Subject(), err)
	default:
		variants = []variant{{schema: versions[len(versions)-1]}}
	}
	position := func(v variant) int {
		return slices.IndexFunc(versions, func(s *codec.Schema) bool { return s.ID == v.schema.ID })
	}
	slices.SortStableFunc(variants, func(a, b variant) int { return cmp.Compare(position(b), position(a)) })
	types := map[string]bool{}
	for _, v := range variants {
		if err := s.addRegistered(v, len(types) == 0 || v.typeName != "" && !types[v.typeName]); err != nil {
			return err
		}
		types[v.typeName] = true
	}
	delete(types, "")
	if len(types) < 2 {
		s.pin(variants[0].schema, versions, position(variants[0]))
	} else if s.column(codec.TypeColumn) == nil {
		s.Columns = slices.Insert(s.Columns, 0, &Column{Path: []string{codec.TypeColumn}, Type: columnar.Type{Kind: columnar.String}})
		s.note(Finding{}, "the records are of %d types, which the column %s names", len(types), codec.TypeColumn)
	}
	if several && position(variants[0]) >= 0 { // otherwise each topic's own subject must have all the columns
		s.options = map[string]string{"subject": env.Subject(), "version": s.options["version"]}
		maps.DeleteFunc(s.options, func(_, value string) bool { return value == "" })
	}
	return nil
}

// pin sets the format's version to the schema that the columns come from, so that its defaults and aliases apply to
// older records. It is versions[i], or not among them. In Protobuf, a default would only turn null into 0.
func (s *Source) pin(newest *codec.Schema, versions []*codec.Schema, i int) {
	aliases := s.Format == "avro" && strings.Contains(newest.Text, `"aliases"`)
	switch {
	case i < 0 && aliases:
		s.note(Finding{Kind: PipelineOption}, "the schema has aliases; if older records use those names, set the format's subject and version to those of schema %d", newest.ID)
	case i < 0, s.Format == "protobuf", len(versions) == 1 && !aliases:
	case i == len(versions)-1:
		s.options = map[string]string{"version": "latest"}
	default:
		s.options = map[string]string{"version": strconv.Itoa(versions[i].Version)}
	}
}

// addRegistered makes the columns nullable that a variant lacks. If it is the first of its type, it also
// declares those of its fields that have none yet.
func (s *Source) addRegistered(v variant, first bool) error {
	format, schema, err := columnsOf(v.schema, v.sample)
	if err != nil {
		return err
	}
	if s.Columns == nil {
		s.Format = format
		s.declare(schema)
	} else if first {
		var other Source
		other.declare(schema)
		for _, c := range slices.DeleteFunc(other.Columns, func(c *Column) bool { return s.hasMember(c.Path[0]) }) {
			c.Type.Nullable, s.Columns = true, append(s.Columns, c)
		}
	}
	for _, c := range s.Columns {
		if i := schema.Index(c.Name()); i < 0 || schema.Columns[i].Type.Nullable {
			c.Type.Nullable = true
		}
	}
	return nil
}

// hasMember reports whether a row has a column or an object of that name.
func (s *Source) hasMember(name string) bool {
	return slices.ContainsFunc(s.Columns, func(c *Column) bool { return c.Path[0] == name })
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
	if s.Format != "avro" || !s.hasMember("op") || !s.hasMember("before") || !s.hasMember("after") || !s.hasMember("source") {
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
	s.Format = "debezium"
	s.options = map[string]string{"encoding": "avro"}
	s.Key = key.Names()
	s.Columns = slices.DeleteFunc(s.Columns, func(c *Column) bool { return c.Path[0] != "after" || len(c.Path) == 1 })
	for _, c := range s.Columns {
		c.Path = c.Path[1:]
		c.Type.Nullable = !slices.Contains(s.Key, c.Name())
	}
	return nil
}
