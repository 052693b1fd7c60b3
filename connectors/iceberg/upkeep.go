package iceberg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
)

// expireProperty is true in a table whose snapshots the sink expires. Another table has maintenance of its own.
const expireProperty = "millrace.expire-snapshots"

// maxGarbage bounds the paths that wait to be deleted. Further files stay behind, as after a crash.
const maxGarbage = 100_000

// discard notes files that no snapshot has, or ever will.
func (s *sink) discard(paths ...string) {
	s.garbage = append(s.garbage, paths[:min(len(paths), maxGarbage-len(s.garbage))]...)
}

// upkeep expires the snapshots of a table, unless that is nil, and deletes the garbage. No row depends on it, so a
// failure is left to the next delivery.
func (s *sink) upkeep(ctx context.Context, loaded *catalog.Table) {
	err := cmp.Or(s.expire(ctx, loaded), s.deleteGarbage(ctx))
	if errors.Is(err, connectors.ErrTransient) || ctx.Err() != nil {
		return
	}
	if err != nil && !s.troubled {
		warn(s.env, "%s keeps snapshots or files that it no longer needs: %v", s.name, err)
	}
	s.troubled = err != nil
}

func (s *sink) expire(ctx context.Context, loaded *catalog.Table) error {
	if loaded == nil || loaded.Properties[expireProperty] != "true" {
		return nil
	}
	if branch := loaded.OtherBranch(); branch != "" {
		return fault("expire them with your engine, or run: "+s.alter("DROP BRANCH %s", table.Ident(branch)), "the sink expires none beside the branch %q", branch)
	}
	expired := loaded.Expired(time.Now())
	if len(expired) == 0 {
		return nil
	}
	now, err := s.session.RemoveSnapshots(ctx, loaded, expired)
	if err != nil { // only its answer may be lost
		if now, _ = s.session.Load(ctx); now == nil || now.UUID != loaded.UUID {
			return err
		}
	}
	unused, readErr := now.Unused(ctx, s.session, expired)
	s.discard(unused...)
	if errors.As(readErr, new(missingFile)) { // another program expires them too
		return err
	}
	return cmp.Or(err, readErr)
}

func (s *sink) deleteGarbage(ctx context.Context) error {
	for len(s.garbage) > 0 {
		path := s.garbage[0]
		err := s.session.delete(ctx, path)
		if !errors.Is(err, connectors.ErrTransient) && ctx.Err() == nil {
			s.garbage = s.garbage[1:]
		}
		if err != nil {
			return fmt.Errorf("delete %s: %w", path, err)
		}
	}
	return nil
}
