package watch

import (
	"context"
	"errors"
	"sync"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/registry"
)

// Subjects is a client of the built-in registry that notes the subjects which a pipeline creates. A version
// that starts from scratch need not be compatible with them. Subjects that the user has registered stay.
type Subjects struct {
	codec.Registry
	created sync.Map
}

// Register implements codec.Registry.
func (s *Subjects) Register(ctx context.Context, subject, schemaType, text string) (*codec.Schema, error) {
	if _, err := s.Version(ctx, subject, codec.Latest); errors.Is(err, codec.ErrNoSubject) {
		s.created.Store(subject, true)
	}
	return s.Registry.Register(ctx, subject, schemaType, text)
}

// Clear deletes the noted subjects. Records that are kept remain readable.
func (s *Subjects) Clear(ctx context.Context, from *registry.Registry) (err error) {
	for subject := range s.created.Range {
		err = errors.Join(err, from.DeleteSubject(ctx, subject.(string)))
	}
	return err
}
