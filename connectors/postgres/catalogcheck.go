package postgres

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/wait"
)

// checkShare bounds the time in checks of the catalog to one part in so many.
const checkShare = 20

// catalogChecks is how far a database's definitions are known to hold. It belongs to the goroutine that reads.
//
// The server sends nothing for DDL, so any transaction may have been a migration, of which the stream has only the
// updates. Its rows are therefore Partial until a query that sees it finds the catalog unchanged.
type catalogChecks struct {
	last      catalogVersion
	unchecked []uint32 // the stream's transactions that last does not include
	owed      bool     // rows may be from after last for another reason
	at        time.Time
	took      time.Duration
}

func (c *catalogChecks) note(xid uint32) {
	if !c.last.includes(xid) {
		c.unchecked = append(c.unchecked, xid)
	}
}

func (c *catalogChecks) pending() bool { return c.owed || len(c.unchecked) > 0 }

func (c *catalogChecks) due(idle bool) bool {
	if c.pending() {
		return time.Since(c.at) >= min(checkShare*c.took, capture.WatchEvery)
	}
	return idle && time.Since(c.at) >= max(checkShare*c.took, capture.WatchEvery)
}

// checkCatalog fails with copysource.ErrCatalogChanged unless the tables are as they were planned.
func (d *database) checkCatalog(ctx context.Context, conn *pg.Conn) error {
	c, began := &d.checks, time.Now()
	c.owed = true
	version, err := readVersion(ctx, conn)
	if err != nil {
		return err
	}
	c.took = time.Since(began)
	if version.version != c.last.version {
		now, err := d.readCatalog(ctx, conn)
		if err != nil {
			return err
		}
		if !slices.EqualFunc(d.catalog.tables, now.tables, (*catalogTable).equal) {
			return copysource.ErrCatalogChanged
		}
		version = now.catalogVersion
	}
	c.last, c.at = version, time.Now()
	c.unchecked, c.owed = slices.DeleteFunc(c.unchecked, version.includes), false
	return nil
}

func (s *session) checkCatalog(ctx context.Context, d *database) error {
	conn, err := s.worker(ctx)
	if err != nil {
		return err
	}
	return d.checkCatalog(ctx, conn)
}

// awaitCheck returns once a check has seen all transactions so far.
func (s *session) awaitCheck(ctx context.Context, d *database) error {
	for pause := time.Duration(0); len(d.checks.unchecked) > 0; pause = capture.Backoff.First {
		if wait.For(ctx, pause) != nil {
			return ctx.Err()
		}
		if err := s.checkCatalog(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) awaitsCheck() bool {
	return slices.ContainsFunc(s.databases, func(d *database) bool { return d.checks.pending() })
}

// checkIfDue is called between transactions. A backlog needs no check, so even ceaseless migrations let the stream advance.
func (s *stream) checkIfDue(ctx context.Context) error {
	for _, d := range s.databases {
		if !d.checks.due(s.atHead() && !s.reader.Partial()) {
			continue
		}
		err := s.checkCatalog(ctx, d)
		if errors.Is(err, copysource.ErrCatalogChanged) {
			return cmp.Or(s.flush(ctx), err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// checkTables makes sure that some tables are as they were planned. The others' check can wait.
func (s *session) checkTables(ctx context.Context, d *database, matters func(*member) bool) error {
	if err := s.checkCatalog(ctx, d); !errors.Is(err, copysource.ErrCatalogChanged) {
		d.checks.owed = true // a snapshot's lock does not keep out a partition, or a new name for a label
		return err
	}
	now, err := d.readCatalog(ctx, s.work)
	altered := func(m *member) bool {
		return m.belongsTo(d) && matters(m) && !m.copied.equal(now.byID[m.copied.id()])
	}
	if err == nil && slices.ContainsFunc(s.members, altered) {
		return copysource.ErrCatalogChanged
	}
	return err
}

// blameCatalog returns copysource.ErrCatalogChanged in place of a session's error that a migration may have caused.
func (s *session) blameCatalog(ctx context.Context, cause error) error {
	if _, refused := errors.AsType[*connectors.SetupError](cause); !refused || s.databases == nil {
		return cause
	}
	conn, err := s.lead.connect(ctx, "", false)
	if err != nil {
		return err
	}
	defer conn.Close()
	for i := 0; i < len(s.databases) && err == nil; i++ {
		err = s.databases[i].checkCatalog(ctx, conn)
	}
	return cmp.Or(err, cause)
}
