package registered

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/connectors/codec"
)

// subjectWatch is a registry that lists a subject again whenever a record names a schema that is new to it.
// A running pipeline then reads by the same versions as one that starts later.
type subjectWatch struct {
	codec.Registry
	language *Language
	subject  string
	versions atomic.Pointer[[]*codec.Schema] // in the language; set by look-ups, which run by themselves
}

// Schema implements codec.Registry.
func (w *subjectWatch) Schema(ctx context.Context, id codec.SchemaID) (*codec.Schema, error) {
	s, err := w.Registry.Schema(ctx, id)
	if err != nil || Position(*w.versions.Load(), s) >= 0 {
		return s, err
	}
	all, err := versions(ctx, w.Registry, w.subject)
	if own := w.language.own(all); Position(own, s) >= 0 {
		w.versions.Store(&own)
	}
	return s, err
}

// Position returns the index of a schema among versions, or -1.
func Position(versions []*codec.Schema, s *codec.Schema) int {
	return slices.IndexFunc(versions, func(v *codec.Schema) bool { return v.ID == s.ID })
}
