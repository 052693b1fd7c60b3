package pgsink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
)

const (
	// sessionSQL selects the user, the database, the rights on a schema and the server's version.
	sessionSQL = `SELECT current_user, pg_catalog.current_database(), pg_catalog.has_database_privilege(pg_catalog.current_database(), 'TEMPORARY'),
	n.oid IS NOT NULL, pg_catalog.has_schema_privilege(n.oid, 'USAGE'), pg_catalog.has_schema_privilege(n.oid, 'CREATE'), pg_catalog.current_setting('server_version_num')
FROM (SELECT) one LEFT JOIN pg_catalog.pg_namespace n ON n.nspname = $1`
	// deniedSQL selects those of some rights on a table that the user lacks.
	deniedSQL = `SELECT pg_catalog.string_agg(r, ', ') FROM unnest($2::text[]) r WHERE NOT pg_catalog.has_table_privilege($1::oid, r)`
	// traitsSQL selects whether a table is unlogged and whether policies apply.
	traitsSQL = `SELECT relpersistence <> 'p', pg_catalog.row_security_active(oid) FROM pg_catalog.pg_class WHERE oid = $1`
	// createLockSQL keeps writers from creating a table at the same time, which fails despite IF NOT EXISTS.
	createLockSQL = `SET LOCAL lock_timeout = '10s'; SELECT pg_catalog.pg_advisory_xact_lock(x'6d696c6c72616365'::bigint); `
)

// state is what the database says about a target.
type state struct {
	user, database             string
	mayUseTemporary            bool
	hasNullKeys                bool      // the server has NULLS NOT DISTINCT
	hasSchema, mayUse, mayMake bool      // of the table's schema
	table, markers             *relation // nil if absent
	replicaFault               error
}

// relation is a table, and what keeps the sink from writing to it.
type relation struct {
	*pg.Table
	denied             string // rights, as GRANT lists them
	unlogged, policies bool
	unique             []uniqueIndex
}

// Check implements sqlsink.Database.
func (t *target) Check(ctx context.Context, env connectors.Env, shared sqlsink.Conn) error {
	conn := shared.(*pg.Conn)
	s, err := t.inspect(ctx, conn)
	if err != nil {
		return err
	}
	if warning := t.nullKeyWarning(s); warning != "" {
		sqlsink.Warn(env, "%s", warning)
	}
	return cmp.Or(t.faults(s), t.warnOfForeignKeys(ctx, conn, env, s.table))
}

// prepare checks the database, and creates the tables that are missing.
func (s *session) prepare(ctx context.Context, conn *pg.Conn) error {
	found, err := s.inspect(ctx, conn)
	if err == nil {
		err = s.faults(found)
	}
	if err != nil {
		return err
	}
	if s.marksRelation = found.markers == nil || found.markers.Column("relation") != nil; !s.marksRelation {
		s.marksRelation, err = s.addRelation(ctx, conn)
	}
	if err != nil || found.table != nil && found.markers != nil {
		return err
	}
	create := s.createMarkersSQL()
	if found.table == nil {
		create += s.createSQL(found)
	}
	// One message is one transaction, which a frozen worker cannot hold open.
	return conn.Run(ctx, createLockSQL+create)
}

func (t *target) inspect(ctx context.Context, conn *pg.Conn) (*state, error) {
	row, err := conn.Row(ctx, sessionSQL, t.Table.Schema)
	if err != nil {
		return nil, err
	}
	s := &state{user: row[0], database: row[1], mayUseTemporary: row[2] == "t", hasSchema: row[3] == "t", mayUse: row[4] == "t", mayMake: row[5] == "t",
		hasNullKeys: pg.Int(row[6]) >= nullKeysVersion}
	if err := t.inspectReplica(ctx, conn, s, pg.Int(row[6])); err != nil {
		return nil, err
	}
	if s.table, err = inspectRelation(ctx, conn, t.Table, t.rights()); err != nil {
		return nil, err
	}
	s.markers, err = inspectRelation(ctx, conn, t.markers(), upsertRights)
	return s, err
}

func inspectRelation(ctx context.Context, conn *pg.Conn, name pg.Name, rights string) (*relation, error) {
	table, err := conn.Table(ctx, name)
	if err != nil || table == nil {
		return nil, err
	}
	oid := fmt.Sprint(table.OID)
	denied, err := conn.Row(ctx, deniedSQL, oid, "{"+rights+"}")
	if err != nil {
		return nil, err
	}
	traits, err := conn.Row(ctx, traitsSQL, oid)
	if err != nil {
		return nil, err
	}
	r := &relation{Table: table, denied: denied[0], unlogged: traits[0] == "t", policies: traits[1] == "t"}
	r.unique, err = uniqueIndexes(ctx, conn, table)
	return r, err
}

const upsertRights = "SELECT, INSERT, UPDATE"

// rights returns those that the sink needs on its table.
func (t *target) rights() string {
	switch {
	case t.Rows.Changes:
		return upsertRights + ", DELETE"
	case t.Upserts():
		return upsertRights
	}
	return "INSERT"
}

// faults returns a SetupError for everything that the sink cannot work with or create.
func (t *target) faults(s *state) error {
	faults := []error{s.replicaFault}
	user, schema := pg.Ident(s.user), pg.Ident(t.Table.Schema)
	switch {
	case !s.hasSchema:
		return sqlsink.Fault(fmt.Sprintf("CREATE SCHEMA %s AUTHORIZATION %s;", schema, user), "the schema %s does not exist", schema)
	case !s.mayUse:
		faults = append(faults, sqlsink.Fault(fmt.Sprintf("GRANT USAGE ON SCHEMA %s TO %s;", schema, user), "%s may not use the schema %s", user, schema))
	}
	if t.Upserts() && !s.mayUseTemporary {
		faults = append(faults, sqlsink.Fault(fmt.Sprintf("GRANT TEMPORARY ON DATABASE %s TO %s;", pg.Ident(s.database), user), "%s may not create the temporary table that upserts need", user))
	}
	switch {
	case s.table != nil:
		faults = append(faults, s.table.faults(t.Table, user), t.columnFaults(s.table))
	case !t.Create:
		faults = append(faults, sqlsink.Fault(t.createSQL(s)+" "+grantSQL(t.rights(), t.Table, user), "%s does not exist, and create is not set", t.Table))
	case !s.mayMake:
		faults = append(faults, sqlsink.Fault(t.createSQL(s)+" "+grantSQL(t.rights(), t.Table, user), "%s does not exist, and %s may not create it", t.Table, user))
	}
	switch {
	case s.markers != nil:
		faults = append(faults, s.markers.faults(t.markers(), user))
	case !s.mayMake:
		faults = append(faults, sqlsink.Fault(t.createMarkersSQL()+" "+grantSQL(upsertRights, t.markers(), user), "%s may not create %s, where the sink records its progress", user, t.markers()))
	}
	return errors.Join(faults...)
}

func (r *relation) faults(name pg.Name, user string) error {
	if r.Kind != 'r' && r.Kind != 'p' {
		return sqlsink.Fault("name an ordinary or partitioned table", "%s is a view, a foreign table or another kind of relation", name)
	}
	var faults []error
	if r.denied != "" {
		faults = append(faults, sqlsink.Fault(grantSQL(r.denied, name, user), "%s lacks rights on %s", user, name))
	}
	if r.unlogged {
		faults = append(faults, sqlsink.Fault("ALTER TABLE "+name.SQL()+" SET LOGGED;", "%s is unlogged, so a crash of the server would empty it", name))
	}
	if r.policies {
		faults = append(faults, sqlsink.Fault("ALTER ROLE "+user+" BYPASSRLS;", "row-level security on %s applies to %s", name, user))
	}
	return errors.Join(faults...)
}

func (t *target) columnFaults(r *relation) error {
	_, err := t.newEncoder(r.Table)
	faults := []error{err, t.keyFault(r)} // the columns of an old key can take null only after it
	for _, c := range r.Columns {
		name := pg.Ident(c.Name)
		if c.NotNull && !c.Default && t.Rows.Index(c.Name) < 0 {
			faults = append(faults, sqlsink.Fault(fmt.Sprintf("ALTER TABLE %s ALTER COLUMN %s DROP NOT NULL;", t.Table.SQL(), name),
				"the column %s of %s needs a value, but has no default and is not in the rows", name, t.Table))
		}
	}
	return errors.Join(faults...)
}

func (t *target) keyFault(r *relation) error {
	if !t.Upserts() || slices.ContainsFunc(r.unique, func(i uniqueIndex) bool { return t.Rows.IsKey(i.columns) }) {
		return nil
	}
	table, key := t.Table.SQL(), pg.Idents(t.Rows.Key)
	index := fmt.Sprintf("CREATE UNIQUE INDEX ON %s (%s);", table, key)
	complete := !slices.ContainsFunc(t.Rows.Key, func(name string) bool { return r.Column(name) == nil })
	serial := func(name string) bool { return r.Column(name).Default && t.Rows.Index(name) < 0 }
	for _, old := range r.unique {
		if old.constraint == "" || !old.primary && !old.nullsEqual || !t.IsOldKey(old.columns) || slices.ContainsFunc(old.columns, serial) {
			continue
		}
		add := "ADD PRIMARY KEY (" + key + ");"
		if !old.primary || t.NullableKey() != nil || !complete && !(t.Create && t.Rows.Changes) { // rows can have nulls in the key
			add = "REPLICA IDENTITY FULL; " + index
		}
		return t.KeyFault(table, key, fmt.Sprintf("ALTER TABLE %s DROP CONSTRAINT %s, %s", table, pg.Ident(old.constraint), add), old.columns, complete)
	}
	return sqlsink.Fault(index, "%s has no unique index on the key (%s)", t.Table, key)
}

// createSQL declares at most the key NOT NULL, so that an edit can remove a column or make it nullable.
func (t *target) createSQL(s *state) string {
	var parts []string
	for _, c := range t.Rows.Columns {
		parts = append(parts, pg.Ident(c.Name)+" "+typeName(c.Type))
	}
	then := ""
	if t.NullableKey() != nil && s.hasNullKeys {
		// Without a primary key or that identity, a publication of all tables would make its updates fail.
		parts, then = append(parts, t.uniqueKeySQL()), " ALTER TABLE "+t.Table.SQL()+" REPLICA IDENTITY FULL;"
	} else if t.Upserts() {
		parts = append(parts, "PRIMARY KEY ("+pg.Idents(t.Rows.Key)+")")
	}
	return fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s);%s", t.Table.SQL(), list(parts), then)
}

func (t *target) createMarkersSQL() string { return fmt.Sprintf(createMarkersSQL, t.markers().SQL()) }

func grantSQL(rights string, table pg.Name, user string) string {
	return fmt.Sprintf("GRANT %s ON %s TO %s;", rights, table.SQL(), user)
}
