package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// dropTimeout bounds the removal of a temporary publication at the end of a run.
const dropTimeout = 5 * time.Second

// published returns the kinds of change that the source needs. Inserts alone ask nothing of the table.
func (c *config) published() string {
	if c.mode == insertsOnly {
		return "insert"
	}
	return "insert, update, delete, truncate"
}

func (c *config) publishStatement(f *facts) string {
	options := "publish = " + pg.Literal(c.published()) + ", publish_via_partition_root = true"
	if f.Version >= generatedVersion {
		options += ", publish_generated_columns = stored" // without it, updates fail under REPLICA IDENTITY FULL
	}
	return fmt.Sprintf("CREATE PUBLICATION %s FOR TABLE ONLY %s WITH (%s)", pg.Ident(f.publicationName), c.Table.SQL(), options)
}

func (s *session) createPublication(ctx context.Context) error {
	conn, err := s.worker(ctx)
	if err != nil {
		return err
	}
	if s.names.temporary {
		s.held.published.Store(true)
		if err := s.dropAbandonedPublications(ctx); err != nil {
			return err
		}
	}
	return s.awaitLocks(ctx, conn, "creating the publication", func() error { return conn.Run(ctx, s.publishStatement(s.facts)) })
}

// abandonedQuery finds the temporary publications of runs that were killed. A live run's connections have
// its publication's name.
const abandonedQuery = `SELECT pubname FROM pg_publication WHERE pubname ~ ('^' || $1 || '[0-9a-f]{32}$') AND pg_has_role(pubowner, 'USAGE')
AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE application_name = pubname)`

func (s *session) dropAbandonedPublications(ctx context.Context) error {
	abandoned, err := s.catalog.Query(ctx, abandonedQuery, temporaryPrefix)
	for i := 0; i < len(abandoned) && err == nil; i++ {
		err = s.catalog.Run(ctx, dropPublication(abandoned[i][0]))
	}
	return err
}

func dropPublication(name string) string { return "DROP PUBLICATION IF EXISTS " + pg.Ident(name) }

func (s *source) dropTemporaryPublication() {
	ctx, cancel := context.WithTimeout(context.Background(), dropTimeout)
	defer cancel()
	conn, err := s.connect(ctx, "", false)
	if err == nil {
		defer conn.Close()
		err = conn.Run(ctx, dropPublication(s.names.publication))
	}
	if err != nil {
		warn(s.env, "the temporary publication remains (%v); the next such run drops it, or run: %s;", err, dropPublication(s.names.publication))
	}
}

// cleanup implements SourcePlan.Cleanup. It leaves a publication that the pipeline names, and a slot if the
// pipeline names both: someone else manages those.
func (c *config) cleanup(ctx context.Context, env connectors.Env) (removed []string, err error) {
	conn, err := c.connect(ctx, pg.Session{Dir: env.Dir})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	names := c.namesIn(env)
	var slot *slotFacts
	if err := queryJSON(ctx, conn, &slot, slotQuery, names.slot); err != nil {
		return nil, err
	}
	switch drop := dropSlot(names.slot); {
	case slot == nil || !slot.Usable:
	case slot.Reader != "":
		return nil, fault(slot.Reader+" is reading the replication slot "+names.slot, "stop the pipeline first")
	case c.slot != "" && c.publication != "":
		warn(env, "the replication slot %s remains, and keeps the server's WAL; to drop it, run: %s;", names.slot, drop)
	default:
		if err := conn.Run(ctx, drop); err != nil {
			return nil, err
		}
		removed = append(removed, "dropped the replication slot "+names.slot)
	}
	if c.publication != "" {
		return removed, nil
	}
	found, err := conn.Query(ctx, "SELECT FROM pg_publication WHERE pubname = $1", names.publication)
	if err != nil || len(found) == 0 {
		return removed, err
	}
	if err := conn.Run(ctx, dropPublication(names.publication)); err != nil {
		return removed, err
	}
	return append(removed, "dropped the publication "+names.publication), nil
}
