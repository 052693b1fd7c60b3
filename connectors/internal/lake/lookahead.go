package lake

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
)

// Lookahead implements connector.LookaheadReader. It ends with the object, so that a row's verdict does not
// depend on which other objects there are.
func (b *background) Lookahead(ctx context.Context, pos []byte) (connectors.Reader, error) {
	s := b.source
	at, err := parsePosition(pos)
	if err != nil {
		return nil, err
	}
	objects, err := s.list(ctx, time.Time{})
	if err != nil {
		return nil, err
	}
	l := &lookahead{objectReader: newObjectReader(s, connectors.Split{}, at)}
	if i := slices.IndexFunc(objects, func(o Object) bool { return s.store.Name(o.Key) == at.name }); i >= 0 {
		l.object = &objects[i]
	}
	return l, nil
}

// lookahead reads the rest of one object.
type lookahead struct {
	objectReader
	object *Object // nil if it is gone
}

// Read implements connectors.Reader.
func (l *lookahead) Read(ctx context.Context) (*connectors.Read, error) {
	if l.object == nil {
		return nil, io.EOF
	}
	return l.read(ctx, *l.object, toTheEnd)
}

// Committed implements connectors.Reader.
func (*lookahead) Committed(context.Context, []byte) error { return nil }
