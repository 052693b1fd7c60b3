package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// listedQuery selects the tables t of the publication $1, if the user may alter it.
const listedQuery = `SELECT format('%s.%I', t.relnamespace::regnamespace, t.relname) FROM pg_publication p
JOIN pg_publication_rel r ON r.prpubid = p.oid JOIN pg_class t ON t.oid = r.prrelid WHERE p.pubname = $1 AND pg_has_role(p.pubowner, 'USAGE') AND `

// lacksIdentity is true if the table t, or a partition, has no replica identity.
const lacksIdentity = `t.oid IN (SELECT coalesce(pg_partition_root(c.oid), c.oid) FROM pg_class c WHERE c.oid >= 16384 AND c.relkind = 'r' AND c.relreplident <> 'f'
AND NOT EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.oid AND i.indimmediate AND i.indisvalid
	AND CASE c.relreplident WHEN 'd' THEN i.indisprimary WHEN 'i' THEN i.indisreplident END))`

// protectApplication removes the tables from the source's own publication whose updates fail while they are in it.
func (d *database) protectApplication(ctx context.Context, conn *pg.Conn) error {
	return d.unpublish(ctx, conn, lacksIdentity)
}

// unpublish removes the tables t with a condition from the source's own publication. It leaves one that is locked, or
// has just been renamed, to the next call.
func (d *database) unpublish(ctx context.Context, conn *pg.Conn, condition string) error {
	if d.publication != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	rows, err := conn.Query(ctx, listedQuery+condition, d.publicationName())
	for _, row := range rows {
		err := conn.Run(ctx, shortLockTimeout+"; ALTER PUBLICATION "+pg.Ident(d.publicationName())+" DROP TABLE ONLY "+row[0])
		if err != nil && pg.Code(err) == "" {
			return err
		}
	}
	return err
}

// publishTables makes each source's own publication list its members. Their definitions then are outdated.
func (s *session) publishTables(ctx context.Context) (result error) {
	for _, d := range s.databases {
		if err := serverFaults(s.server); err != nil {
			return err
		}
		exists := d.catalog.tables[0].publication != nil
		for _, m := range s.members {
			if !m.belongsTo(d) || m.facts.isPublished() {
				continue
			}
			if err := m.addToPublication(ctx, exists, d.source); err != nil {
				return m.blame(err)
			}
			exists, result = true, copysource.ErrCatalogChanged
		}
		// A suspended table stays, or its changed definition would resume it. So does one that the user could not add again.
		var needed []string
		for _, t := range d.catalog.tables {
			if d.selection.Copies(t.name.Schema, t.name.Table, "") {
				needed = append(needed, t.id())
			}
		}
		if err := d.unpublish(ctx, s.catalog, "pg_has_role(t.relowner, 'USAGE') AND t.oid NOT IN ("+strings.Join(needed, ", ")+")"); err != nil {
			return err
		}
	}
	return result
}

// publishFix says how a table that the user may not publish gets into a publication that does not exist yet.
// The source never alters one that the pipeline names, so to name one would suspend the tables that it can publish.
func (d *database) publishFix(k *checker) string {
	name := k.publicationName
	temporary := strings.HasPrefix(name, temporaryPrefix)
	if temporary {
		name = "millrace"
	}
	add := "ALTER PUBLICATION " + pg.Ident(name) + " ADD TABLE ONLY " + k.Table.SQL() + ";"
	publishable := func(t *catalogTable) bool { return t.Owned && d.selection.Copies(t.name.Schema, t.name.Table, "") }
	switch {
	case !k.MayCreate || !slices.ContainsFunc(d.catalog.tables, publishable):
		return fmt.Sprintf("set publication: %s, and have a superuser run these, the first only once: CREATE PUBLICATION %s WITH (%s); %s", name, pg.Ident(name), k.publishOptions(k.facts), add)
	case temporary:
		return "start the pipeline, which then prints the statement that adds the table to its publication"
	}
	return "start the pipeline, which creates its publication, and then have a superuser run: " + add
}
