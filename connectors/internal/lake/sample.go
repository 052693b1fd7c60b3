package lake

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/text/glob"
)

// maxSampled limits the objects among which a sample is chosen.
const maxSampled = 5000

// listMatches returns up to limit objects that match and are not empty, sorted by name.
func listMatches(ctx context.Context, store Store, p *glob.Pattern, limit int) (objects []Object, err error) {
	err = store.List(ctx, p, func(o Object) bool {
		if o.Size > 0 && selects(p, o.Key) {
			objects = append(objects, o)
		}
		return len(objects) < limit
	})
	SortByName(objects, func(o Object) string { return o.Key })
	return objects, err
}

// sample returns up to maxSampled objects that match, the newest first.
func sample(ctx context.Context, store Store, p *glob.Pattern) ([]Object, error) {
	objects, err := listMatches(ctx, store, p, maxSampled)
	slices.SortStableFunc(objects, func(a, b Object) int { return a.Modified.Compare(b.Modified) })
	slices.Reverse(objects)
	return objects, err
}

// check lists the objects and compares one with the declaration. If that one is damaged, the pipeline may
// have passed it, or its writer may not have finished.
func (p *sourcePlan) check(ctx context.Context, env connectors.Env) error {
	s, err := p.open(env, nil)
	if err != nil {
		return err
	}
	defer s.Close()
	objects, err := sample(ctx, s.store, s.pattern)
	switch {
	case err != nil:
		return fmt.Errorf("list %s: %w", s.name(), err)
	case len(objects) == 0 && !s.follow: // a mistake, unless earlier runs have read what is now gone
		return &connector.PassableError{Err: noMatch(s.name())}
	case len(objects) == 0:
		s.logger.Warn("nothing matches the pattern yet", "pattern", s.name())
		return nil
	}
	r, o := newObjectReader(s, connectors.Split{}, position{}), objects[0]
	defer r.Close()
	if err = r.enter(ctx, o); err != nil {
		err = r.explain(s.store.Name(o.Key), err)
	}
	switch _, unreadable := errors.AsType[unreadableError](err); {
	case errors.Is(err, ErrChanged), unreadable && s.follow && s.unsettled(o):
		return nil
	case unreadable:
		return &connector.PassableError{Err: err}
	}
	return err
}
