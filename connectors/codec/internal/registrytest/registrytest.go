// Package registrytest provides a schema registry in memory, for the tests of formats.
package registrytest

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/spec"
)

// Registry is a codec.Registry that finds all schemas compatible, and tells them apart by their texts.
type Registry struct {
	mu       sync.Mutex
	schemas  []*codec.Schema // by ID, from 1
	subjects map[string][]*codec.Schema
	err      error
}

var _ codec.Registry = (*Registry)(nil)

// New returns an empty registry.
func New() *Registry { return &Registry{subjects: map[string][]*codec.Schema{}} }

// GUID returns the GUID of the schema with an ID.
func GUID(id int32) (guid [16]byte) {
	guid[0] = 0xff
	binary.BigEndian.PutUint32(guid[12:], uint32(id))
	return guid
}

// Fail makes all calls of codec.Registry return err, until it is called with nil.
func (r *Registry) Fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = err
}

// Add registers a schema, unless the subject has it.
func (r *Registry) Add(subject, schemaType, text string, imports map[string]string) *codec.Schema {
	r.mu.Lock()
	defer r.mu.Unlock()
	same := func(s *codec.Schema) bool {
		return s.Type == schemaType && s.Text == text && maps.Equal(s.Imports, imports)
	}
	if i := slices.IndexFunc(r.subjects[subject], same); i >= 0 {
		return r.subjects[subject][i]
	}
	i := slices.IndexFunc(r.schemas, same)
	if i < 0 {
		i = len(r.schemas)
		r.schemas = append(r.schemas, &codec.Schema{ID: int32(i + 1), Type: schemaType, Text: text, Imports: imports})
	}
	s := *r.schemas[i]
	s.Subject, s.Version = subject, len(r.subjects[subject])+1
	r.subjects[subject] = append(r.subjects[subject], &s)
	return &s
}

// Schema implements codec.Registry.
func (r *Registry) Schema(_ context.Context, id codec.SchemaID) (*codec.Schema, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return nil, r.err
	}
	for _, s := range r.schemas {
		if id.Number == s.ID || id.GUID == GUID(s.ID) {
			return s, nil
		}
	}
	return nil, codec.ErrNoSchema
}

// Version implements codec.Registry.
func (r *Registry) Version(ctx context.Context, subject string, version int) (*codec.Schema, error) {
	all, err := r.Versions(ctx, subject)
	switch {
	case err != nil:
		return nil, err
	case version == codec.Latest:
		return all[len(all)-1], nil
	case version < 1 || version > len(all):
		return nil, codec.ErrNoSubject
	}
	return all[version-1], nil
}

// Versions implements codec.Registry.
func (r *Registry) Versions(_ context.Context, subject string) ([]*codec.Schema, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.err != nil:
		return nil, r.err
	case r.subjects[subject] == nil:
		return nil, codec.ErrNoSubject
	}
	return slices.Clone(r.subjects[subject]), nil
}

// Register implements codec.Registry.
func (r *Registry) Register(ctx context.Context, subject, schemaType, text string) (*codec.Schema, error) {
	if err := r.Compatible(ctx, subject, schemaType, text); err != nil {
		return nil, err
	}
	return r.Add(subject, schemaType, text, nil), nil
}

// Compatible implements codec.Registry.
func (r *Registry) Compatible(context.Context, string, string, string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// Config returns a format's options. A value is a string, an int or a *time.Location.
func Config(options map[string]any) spec.Config {
	cfg := spec.Config{Values: map[string]spec.Value{}}
	for name, option := range options {
		v := spec.Value{Set: true, Text: fmt.Sprint(option)}
		switch option := option.(type) {
		case int:
			v.Int = int64(option)
		case *time.Location:
			v.Zone = option
		}
		cfg.Values[name] = v
	}
	return cfg
}
