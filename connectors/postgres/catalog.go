package postgres

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// versionQuery returns a number that changes with any definition, the transactions that it has seen, and the end
// of the log. A statement gives each row that it alters a new xmin. Statistics are written in place.
const versionQuery = `WITH class AS MATERIALIZED (SELECT oid, xmin FROM pg_class WHERE oid >= 16384 AND relpersistence <> 't' AND relkind IN ('r', 'p', 'f', 'c'))
SELECT concat_ws('/', count(*), sum(xmin::text::bigint), (SELECT (rolsuper, rolbypassrls, rolinherit) FROM pg_roles WHERE rolname = current_user)),
	pg_current_snapshot(), CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() END
FROM (SELECT xmin FROM class
	UNION ALL SELECT xmin FROM pg_attribute WHERE attnum > 0 AND attrelid IN (SELECT oid FROM class)
	UNION ALL SELECT xmin FROM pg_index WHERE indisunique AND indrelid IN (SELECT oid FROM class)
	UNION ALL SELECT xmin FROM pg_enum UNION ALL SELECT xmin FROM pg_inherits UNION ALL SELECT xmin FROM pg_namespace
	UNION ALL SELECT xmin FROM pg_auth_members UNION ALL SELECT xmin FROM pg_publication
	UNION ALL SELECT xmin FROM pg_publication_rel UNION ALL SELECT xmin FROM pg_publication_namespace) rows`

// catalogVersion is the result of versionQuery.
type catalogVersion struct {
	version string
	end     int64 // with running, as from parseSnapshot
	running []int64
	head    lsn
}

func readVersion(ctx context.Context, conn *pg.Conn) (v catalogVersion, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	row, err := conn.Row(ctx, versionQuery)
	if err == nil {
		v.version, v.head = row[0], parseLSN(row[2])
		v.end, v.running = parseSnapshot(row[1])
	}
	return v, err
}

// includes reports whether the query has seen a transaction. The stream can have a commit before queries see it.
func (v *catalogVersion) includes(xid uint32) bool {
	return int32(xid-uint32(v.end)) < 0 && !slices.ContainsFunc(v.running, func(id int64) bool { return uint32(id) == xid })
}

// migrationFacts is what tells a migration that keeps a table's rows from one that does not.
type migrationFacts struct {
	Attributes int                  // the columns that it has ever had
	Unrenamed  bool                 // its row type is as it was created
	Partitions map[uint32]partition // at any depth
	// Missing has, for the table or each partition with rows, the value of the rows that are older than a column.
	Missing map[uint32]map[string]string
}

type partition struct {
	Version string // changes if it is truncated or rewritten, or detached and attached again
	Created bool   // it began as an empty partition, and still has its first file

	Parent uint32
	Column string // by which the parent is partitioned, if that is one column with its type's usual comparison
	Bound  string // as in ATTACH PARTITION
}

// migrationQuery selects the migrationFacts of the table t. ATTACH PARTITION alters all but the system columns.
var migrationQuery = treeQuery("t.oid") + `SELECT t.relnatts AS attributes,
	EXISTS (SELECT FROM pg_type y, pg_attribute s WHERE y.oid = t.reltype AND s.attrelid = t.oid AND s.attnum = -1 AND y.xmin = s.xmin AND y.cmin = s.cmin) AS unrenamed,
	(SELECT json_object_agg(c.oid, json_build_object('version', concat(c.relfilenode, '/', i.xmin), 'created', c.relfilenode IN (0, c.oid) AND EXISTS (
			SELECT FROM pg_attribute a JOIN pg_attribute s USING (attrelid)
			WHERE attrelid = c.oid AND a.attnum > 0 AND s.attnum = -1 AND a.xmin = s.xmin AND a.cmin = s.cmin),
			'parent', i.inhparent::bigint, 'bound', pg_get_expr(c.relpartbound, 0), 'column', (
			SELECT attname FROM pg_partitioned_table k JOIN pg_attribute a ON (attrelid, attnum) = (partrelid, partattrs[0])
			WHERE partrelid = i.inhparent AND partnatts = 1 AND (SELECT opcdefault FROM pg_opclass WHERE oid = partclass[0])
				AND NOT EXISTS (SELECT FROM pg_collation WHERE oid IN (partcollation[0], attcollation) AND NOT collisdeterministic))))
		FROM pg_class c JOIN pg_inherits i ON i.inhrelid = c.oid WHERE t.relkind = 'p' AND c.oid = ANY (ARRAY(TABLE tree))) AS partitions,
	(SELECT json_object_agg(c.oid, (SELECT json_object_agg(attname, array_to_string(attmissingval, '')) FROM pg_attribute WHERE attrelid = c.oid AND atthasmissing))
		FROM pg_class c WHERE c.oid = ANY (ARRAY(TABLE tree)) AND c.relkind = 'r') AS missing`

// catalog is the tables that a source's patterns match, as of one moment.
type catalog struct {
	catalogVersion
	tables []*catalogTable // by name
	byID   map[string]*catalogTable
}

type catalogTable struct {
	name pg.Name
	*facts
	stale *stalePartitions // since the recorded definition; define sets it
}

func (t *catalogTable) id() string { return fmt.Sprint(t.table.OID) }

// equal ignores what changes without a statement. other may be nil.
func (t *catalogTable) equal(other *catalogTable) bool {
	comparable := func(t *catalogTable) []any {
		own := t.tableFacts
		own.Rows = 0
		return []any{t.name, t.table, t.publication, t.migration, own}
	}
	return other != nil && reflect.DeepEqual(comparable(t), comparable(other))
}

// readCatalog tries for a moment without a migration, since the functions that its query calls ignore its snapshot.
// Failing that, the result's version is outdated, so it is soon read again.
func (d *database) readCatalog(ctx context.Context, conn *pg.Conn) (c *catalog, err error) {
	const attempts = 3
	for range attempts {
		c = &catalog{byID: map[string]*catalogTable{}}
		err = d.fillCatalog(ctx, conn, c)
		after, failed := readVersion(ctx, conn)
		if failed != nil || after.version == c.version {
			return c, cmp.Or(err, failed)
		}
	}
	return c, err
}

func (d *database) fillCatalog(ctx context.Context, conn *pg.Conn, c *catalog) (err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	server, err := inspectServer(ctx, conn, "")
	if err != nil {
		return err
	}
	if err := conn.Run(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY; "+pg.LocalSettings); err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, conn.Run(ctx, "ROLLBACK")) }()
	if c.catalogVersion, err = readVersion(ctx, conn); err != nil {
		return err
	}
	names, err := conn.Query(ctx, tablesQuery)
	if err != nil {
		return err
	}
	var wanted []inquiry
	for _, name := range names {
		if d.selection.Matches(name[0], name[1]) {
			wanted = append(wanted, inquiry{Name: pg.Name{Schema: name[0], Table: name[1]}, Publication: d.publicationName(), Migrations: true})
		}
	}
	all, err := inspectTables(ctx, conn, server, wanted)
	for i, f := range all {
		if f.table == nil {
			return fault("the name "+dbcopy.Display(wanted[i].Schema, wanted[i].Table)+" is not UTF-8", "rename the table, or narrow tables")
		}
		f.table.Key = f.loggedKey()
		t := &catalogTable{name: wanted[i].Name, facts: f}
		c.tables, c.byID[t.id()] = append(c.tables, t), t
	}
	return err
}

// loggedKey returns a key whose old values come with each change, if there is one. It prefers the primary key.
func (f *facts) loggedKey() (key []string) {
	for _, u := range f.Unique {
		omits := func(r relation) bool { return r.Kind == "r" && !r.Full && !containsAll(r.Identity, u.Columns) }
		if !slices.ContainsFunc(f.Relations, omits) && (key == nil || slices.Equal(u.Columns, f.table.Key)) {
			key = u.Columns
		}
	}
	return key
}
