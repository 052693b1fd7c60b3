package postgres

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// dropTimeout bounds the removal of a temporary publication at the end of a run.
const dropTimeout = 5 * time.Second

// lockNotAvailable is a SQLSTATE.
const lockNotAvailable = "55P03"

// published returns the kinds of change that the source needs. Inserts alone ask nothing of the table.
func (c *config) published() string {
	if c.Mode == capture.InsertsOnly {
		return "insert"
	}
	return "insert, update, delete, truncate"
}

func (c *config) publishStatement(f *facts) string {
	return fmt.Sprintf("CREATE PUBLICATION %s FOR TABLE ONLY %s WITH (%s)", pg.Ident(f.publicationName), c.Table.SQL(), c.publishOptions(f))
}

func (c *config) publishOptions(f *facts) string {
	options := "publish = " + pg.Literal(c.published()) + ", publish_via_partition_root = true"
	if f.Version >= generatedVersion {
		options += ", publish_generated_columns = stored" // without it, updates fail under REPLICA IDENTITY FULL
	}
	return options
}

// choosePublication returns the name of a source's publication, unless its position has one. A slot that the
// pipeline names may have been prepared together with a publication of that name.
func (c *config) choosePublication(ctx context.Context, conn *pg.Conn, slot string) (string, error) {
	if c.publication != "" {
		return c.publication, nil
	}
	if slot == c.slot {
		found, err := conn.Query(ctx, "SELECT FROM pg_publication_tables WHERE pubname = $1 AND schemaname = $2 AND tablename = $3", slot, c.Table.Schema, c.Table.Table)
		if err != nil || len(found) > 0 {
			return slot, err
		}
	}
	return c.ownPublication(slot), nil
}

// publish creates the publications that are missing, unless a member has a fault.
func (s *session) publish(ctx context.Context) error {
	for _, m := range s.ordinary {
		if err := m.faults(m.facts); err != nil {
			return m.blame(err)
		}
	}
	for _, m := range s.ordinary {
		if !m.facts.isPublished() {
			s.published = true
			if err := m.publish(ctx); err != nil {
				return m.blame(err)
			}
		}
	}
	return nil
}

func (f *facts) isPublished() bool { return f.publication != nil && f.publication.Columns != nil }

// publish creates the member's publication, or adds its table if that has replaced another.
func (m *member) publish(ctx context.Context) error {
	s, name := m.session, m.facts.publicationName
	inspect := func() (err error) {
		if m.facts, err = m.inspectTable(ctx, s.catalog, s.server, name); err != nil {
			return err
		}
		return m.faults(m.facts)
	}
	if err := inspect(); err != nil || m.facts.isPublished() { // by another member of the same table
		return err
	}
	if err := m.addToPublication(ctx, m.facts.publication != nil, m.source); err != nil {
		return err
	}
	if err := inspect(); err != nil || m.facts.isPublished() {
		return err
	}
	return fmt.Errorf("the publication %s was dropped as soon as it was created", name)
}

// addToPublication creates the publication unless it exists. If it is temporary, owner drops it.
func (m *member) addToPublication(ctx context.Context, exists bool, owner *source) error {
	s, name := m.session, m.facts.publicationName
	conn, err := s.worker(ctx)
	if err == nil && s.temporary() && owner.created.Swap(&name) == nil {
		err = s.dropAbandonedPublications(ctx)
	}
	if err != nil {
		return err
	}
	statement := m.publishStatement(m.facts)
	if exists {
		statement = "ALTER PUBLICATION " + pg.Ident(name) + " ADD TABLE ONLY " + m.Table.SQL()
	}
	oid := fmt.Sprint(m.facts.table.OID)
	if err := alterPublication(ctx, conn, oid, statement); pg.Code(err) != lockNotAvailable {
		return err
	}
	who := listProcesses(ctx, conn, selectProcesses+"("+holdersQuery("$1")+") b USING (pid)", oid)
	return connectors.Transient(fmt.Errorf("publishing %v waits for the open transaction of %s", m.Table, cmp.Or(who, "another session")))
}

// holdersQuery selects the processes whose locks keep a table from being published.
func holdersQuery(oid string) string {
	return `SELECT DISTINCT pid FROM pg_locks WHERE relation = ` + oid + `::oid AND granted AND mode !~ '^(AccessShare|Row|SIRead)'
	AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`
}

// alterPublication runs a statement that adds or removes a table. It waits longer only for autovacuum, which has no
// user: the server cancels that after deadlock_timeout, and it could otherwise take hours.
func alterPublication(ctx context.Context, conn *pg.Conn, oid, statement string) error {
	return conn.Run(ctx, shortLockTimeout+`; SELECT set_config('lock_timeout', (setting::bigint + 500)::text, true) FROM pg_settings
WHERE name = 'deadlock_timeout' AND EXISTS (SELECT FROM pg_stat_activity WHERE usesysid IS NULL AND pid IN (`+holdersQuery(oid)+`)); `+statement)
}

// youngQuery finds the publications with the prefix $2 that may be younger than the place of the slot $1.
const youngQuery = `SELECT FROM pg_publication p, pg_replication_slots s WHERE slot_name = $1 AND starts_with(pubname, $2) AND age(p.xmin) <= age(s.catalog_xmin)`

// abandonedQuery finds the temporary publications of runs that were killed. A live run's connections have
// the name with which its publications begin.
const abandonedQuery = `SELECT pubname FROM pg_publication WHERE pubname ~ ('^' || $1 || '[0-9a-f]{32}(_t[0-9a-f]{8})?$') AND pg_has_role(pubowner, 'USAGE')
AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE application_name = left(pubname, length($1) + 32))`

func (s *session) dropAbandonedPublications(ctx context.Context) error {
	abandoned, err := s.catalog.Query(ctx, abandonedQuery, temporaryPrefix)
	for i := 0; i < len(abandoned) && err == nil; i++ {
		err = s.catalog.Run(ctx, shortLockTimeout+"; "+dropPublication(abandoned[i][0]))
	}
	return err
}

func dropPublication(name string) string { return "DROP PUBLICATION IF EXISTS " + pg.Ident(name) }

func (s *source) dropTemporaryPublication(name string) {
	ctx, cancel := context.WithTimeout(context.Background(), dropTimeout)
	defer cancel()
	conn, err := s.connect(ctx, "", false)
	if err == nil {
		defer conn.Close()
		err = conn.Run(ctx, shortLockTimeout+"; "+dropPublication(name))
	}
	if err != nil {
		capture.Warn(s.env, "the temporary publication remains (%v); the next such run drops it, or run: %s;", err, dropPublication(name))
	}
}
