package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// publishTables makes each source's own publication list its members. Their definitions then are outdated.
func (s *session) publishTables(ctx context.Context) (result error) {
	for _, d := range s.databases {
		if err := serverFaults(s.server); err != nil {
			return err
		}
		exists := d.catalog.tables[0].publication != nil
		missing := func(m *member) bool { return m.belongsTo(d) && !m.facts.isPublished() }
		if slices.ContainsFunc(s.members, missing) { // an earlier session may have waited for their migration
			if err := s.checkTables(ctx, d, missing); err != nil {
				return err
			}
		}
		for _, m := range s.members {
			if !missing(m) {
				continue
			}
			if err := m.addToPublication(ctx, exists, d.source); err != nil {
				return m.blame(err)
			}
			exists, result = true, copysource.ErrCatalogChanged
		}
		if err := d.unpublishUnselected(ctx, s.catalog); err != nil {
			return err
		}
	}
	return result
}

// unpublishUnselected leaves a suspended table, whose changed definition would resume it, and one that the user could not add again.
func (d *database) unpublishUnselected(ctx context.Context, conn *pg.Conn) error {
	if d.publication != "" {
		return nil
	}
	var needed []string
	for _, t := range d.catalog.tables {
		if d.selection.Copies(t.name.Schema, t.name.Table, "") {
			needed = append(needed, t.id())
		}
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	rows, err := conn.Query(ctx, listedQuery+"p.pubname = $1 AND pg_has_role(t.relowner, 'USAGE') AND t.oid NOT IN ("+strings.Join(needed, ", ")+")", d.publicationName())
	for i := 0; i < len(rows) && err == nil; i++ {
		_, err = unpublish(ctx, conn, rows[i])
	}
	return err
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
