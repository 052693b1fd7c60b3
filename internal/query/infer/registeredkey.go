package infer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

func isTombstone(r Record) bool { return r.Value == nil }

func hasFramedKey(r Record) bool {
	_, _, _, err := codec.Unframe(r.Key, r.KeySchema)
	return err == nil
}

// keySchema returns the schema and payload of the first key that names one, or else the subject's latest schema.
func keySchema(ctx context.Context, env codec.Env, records []Record) (_ *codec.Schema, sample []byte, _ error) {
	env.Key = true
	if i := slices.IndexFunc(records, hasFramedKey); i >= 0 {
		id, tail, payload, _ := codec.Unframe(records[i].Key, records[i].KeySchema)
		id.Subject = env.Subject()
		registered, err := env.Registry.Schema(ctx, id)
		return registered, slices.Concat(tail, payload), err
	}
	registered, err := env.Registry.Version(ctx, env.Subject(), codec.Latest)
	return registered, nil, err
}

// checkTable checks the values of a topic that holds a table, and then takes the table's key from the
// records' keys. If those have no schema, the source stays a stream.
func (s *Source) checkTable(ctx context.Context, env codec.Env, records []Record) error {
	registered, sample, err := keySchema(ctx, env, records)
	if errors.Is(err, codec.ErrNoSchema) || errors.Is(err, codec.ErrNoSubject) || len(records) > 0 && !slices.ContainsFunc(records, hasFramedKey) {
		return s.checkDeclared(s.passOverRecords(ctx, env, records))
	}
	var key *columnar.Schema
	if err == nil {
		s.keyFormat, key, err = columnsOf(registered, sample)
	}
	if err != nil {
		return fmt.Errorf("cannot read the keys of topic %s: %w", s.Topic, err)
	}
	values := slices.DeleteFunc(slices.Clone(records), isTombstone)
	if err := s.checkDeclared(s.passOverRecords(ctx, env, values)); err != nil {
		return err
	}
	var of Source
	of.declare(key)
	if s.keyFormat != "protobuf" && of.column("value") != nil && !strings.Contains(registered.Text, `"value"`) {
		of.Columns[0].Path = []string{s.FreeName("key")} // a plain value, which any name reads
	}
	s.declareKey(of.Columns)
	return nil
}

// declareKey adds the key's columns. They replace those of the value that have their names.
func (s *Source) declareKey(key []*Column) {
	for _, k := range key {
		if c := s.column(k.Name()); c != nil {
			c.Type = k.Type
		} else {
			s.Columns, k.KeyOnly = append(s.Columns, k), true
		}
		s.Key = append(s.Key, k.Name())
	}
}
