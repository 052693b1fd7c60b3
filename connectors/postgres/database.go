package postgres

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// database is the copysource.Server of a source of many tables.
type database struct {
	*source // without a table

	// Catalog sets these for the next reader.
	from    position // the shared one
	catalog *catalog
	checks  catalogChecks
}

// Check implements copysource.Server.
func (d *database) Check(ctx context.Context) (string, error) {
	conn, err := d.connect(ctx, "", false)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	f, err := inspectServer(ctx, conn, d.slotName())
	if err != nil {
		return "", err
	}
	identity, err := conn.Row(ctx, dbcopy.PostgresIdentity)
	if err != nil {
		return "", err
	}
	return identity[0], d.checkReplication(ctx, d.env, f, serverFaults(f))
}

func serverFaults(f *facts) error {
	k := &checker{facts: f}
	k.checkServer()
	return errors.Join(k.Faults...)
}

// Catalog implements copysource.Server.
func (d *database) Catalog(ctx context.Context, shared []byte, recorded []*copysource.Definition) (all []*copysource.Definition, err error) {
	if d.from, err = decodePosition(shared); err != nil {
		return nil, err
	}
	conn, err := d.connect(ctx, "", false)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if d.catalog, err = d.readCatalog(ctx, conn); err != nil {
		return nil, err
	}
	if d.catalog.head == 0 {
		return nil, errStandby
	}
	d.checks = catalogChecks{last: d.catalog.catalogVersion}
	before := map[string]*copysource.Definition{}
	for _, was := range recorded {
		before[was.ID] = was
	}
	changed := len(recorded) != len(d.catalog.tables)
	for _, t := range d.catalog.tables {
		was := before[t.id()]
		now := t.define(was, d.from.Ahead != 0)
		changed = changed || was == nil || was.String() != now.String() || !bytes.Equal(was.State, now.State)
		all = append(all, now)
	}
	if changed {
		d.from.Ahead = max(d.from.Ahead, d.catalog.head)
	}
	if shared == nil {
		return all, nil
	}
	// No reader follows if that was the last table.
	own := cmp.Or(d.protector.own.Load(), &ownPublications{env: d.env, slot: d.slotName(), named: []string{d.publication}})
	locked, err := own.protect(ctx, conn)
	if err == nil && !slices.ContainsFunc(d.catalog.tables, func(t *catalogTable) bool { return t.isPublished() && t.Refusal == "" }) {
		err = awaitUnpublished(locked)
	}
	return all, err
}

// publicationName prefers the one that the source has been reading, since the source may have been renamed.
func (d *database) publicationName() string {
	slot := d.slotName()
	if was := d.from.Origin.PublicationName; d.publication == "" && isPublicationOf(slot, was) {
		return was
	}
	return cmp.Or(d.publication, publicationPrefix(slot)+checksum(d.env.Node))
}

// Faults implements copysource.Server.
func (d *database) Faults(m copysource.Member) error {
	f := new(*d.catalog.byID[m.Definition.ID].facts)
	k := &checker{config: d.configOf(m), facts: f}
	k.checkTable()
	var statements []string
	for _, r := range f.Relations {
		if r.Kind == "r" && !r.Full && m.Key == nil {
			statements = append(statements, r.fullSQL())
		}
	}
	switch {
	case f.lacksIdentity() && len(f.Unique) > 0:
		k.Add(f.Unique[0].IdentitySQL, noIdentity+", such as a primary key that is not deferrable")
	case f.Refusal == virtualColumn, len(f.Virtual) > 0 && m.Key == nil:
		k.Add("give it a primary key and REPLICA IDENTITY DEFAULT", "publishing it would make its updates fail, because it has a virtual column")
	case statements != nil:
		k.Add(k.fullFix(statements), noIdentity+", such as a primary key that is not deferrable")
	case f.publication == nil && d.publication == "" && (!f.Owned || !f.MayCreate):
		k.Add(d.publishFix(k), "the user may not publish it, which takes owning it and the right CREATE on the database")
	default:
		k.checkPublication()
	}
	k.checkRefusal()
	return errors.Join(k.Faults...)
}

func (d *database) configOf(m copysource.Member) *config {
	c := *d.config
	c.Table = pg.Name{Schema: m.Table.Schema, Table: m.Table.Name}
	c.Declaration, c.only = m.Declaration, true
	return &c
}

// Verify implements copysource.Server.
func (d *database) Verify(ctx context.Context, shared []byte) (connectors.Verdict, error) {
	return d.verifyBy(ctx, shared, func(m *member) connectors.Verdict { return m.session.judgeLog(&m.pos) })
}

// Renew implements copysource.Server.
func (d *database) Renew(ctx context.Context) error {
	return d.visit(ctx, position{}, func(m *member) error {
		if s := m.session; s.server.slot != nil && s.server.slot.Lost {
			return s.catalog.Run(ctx, dropSlot(s.slot))
		}
		return nil
	})
}

// openTables implements copysource.Open.
func openTables(ctx context.Context, ordinary []connectors.Member, tables []copysource.Member) (*capture.Reader, error) {
	sources, positions, err := decodeMembers(ordinary)
	if err != nil {
		return nil, err
	}
	for _, m := range tables {
		d := m.Server.(*database)
		at, err := joinPosition(d.from, m)
		if err != nil {
			return nil, err
		}
		copied := &copiedTable{database: d, catalogTable: d.catalog.byID[m.Definition.ID], definition: m.Definition, keepsValues: dbcopy.LinkOf(d.env).OnlySQL}
		if !m.New {
			at.Stale = at.Stale.with(copied.stale)
		}
		sources, positions = append(sources, &source{config: d.configOf(m), env: m.Env, copied: copied}), append(positions, at)
	}
	r, err := newReader(sources, positions)
	if err != nil {
		return nil, err
	}
	r.start(ctx)
	return r.Reader, nil
}
