package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// facts is what the catalog says about a source. Queries return them as JSON.
type facts struct {
	serverFacts
	table       *pg.Table // nil if it is missing, like the next two; its Key is that of chooseKey
	slot        *slotFacts
	publication *publication
	tableFacts
	migration migrationFacts // only if the inquiry has asked

	slotName, publicationName string
}

type serverFacts struct {
	Version        int // 150004 for 15.4
	User, Database string
	WALLevel       string
	Slots          int // the allowed number
	FreeSlots      int
	MayCreate      bool // a publication
	Standby        bool
	StandbyNames   string // synchronous_standby_names
	Head           lsn    // the end of the durable log
}

const serverQuery = `SELECT current_setting('server_version_num')::int AS version, current_user AS user, current_database() AS database,
	current_setting('wal_level') AS walLevel, current_setting('max_replication_slots')::int AS slots,
	current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots) AS freeSlots,
	has_database_privilege(current_database(), 'CREATE') AS mayCreate, pg_is_in_recovery() AS standby,
	current_setting('synchronous_standby_names') AS standbyNames,
	CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() - '0/0' END AS head`

type tableFacts struct {
	Owned, Hidden bool // the user owns it; row security applies to the user
	MayUseSchema  bool
	DeferrableKey bool        // its primary key is
	Unique        []uniqueKey // the primary key too
	Unreadable    []string    // columns
	Virtual       []string    // generated columns that are not stored
	Collations    map[string]string
	Versions      map[string]string      // the xmin of each column's row in the catalog
	Nested        map[string]nestedTypes // by column
	Rows          int64                  // an estimate
	Relations     []relation
	Heirs         []string // tables that inherit from it at any depth, other than partitions
	Refusal       string   // see refusalQuery
	Narrow        []string // publications that would make the server reject updates under REPLICA IDENTITY FULL
}

// nestedTypes describes the enums and composite types within a column, which decide how its values print.
type nestedTypes struct {
	Version string   // changes with any label or attribute
	Labels  []string // of all the enums, in the order of their creation
}

// nestedQuery selects the nestedTypes of the column a.
const nestedQuery = `WITH RECURSIVE used(oid) AS (SELECT a.atttypid UNION
	SELECT unnest((SELECT ARRAY[y.typbasetype, y.typelem] || ARRAY(SELECT atttypid FROM pg_attribute WHERE attrelid = y.typrelid AND attnum > 0)
		|| ARRAY(SELECT rngsubtype FROM pg_range WHERE y.oid IN (rngtypid, rngmultitypid)) FROM pg_type y WHERE y.oid = used.oid)) FROM used)
SELECT json_build_object('version', sum(xmin::text::bigint)::text,
	'labels', (SELECT json_agg(enumlabel ORDER BY oid) FROM pg_enum WHERE enumtypid = ANY (ARRAY(TABLE used))))
FROM (SELECT xmin FROM pg_enum WHERE enumtypid = ANY (ARRAY(TABLE used)) UNION ALL
	SELECT xmin FROM pg_attribute WHERE attrelid = ANY (ARRAY(SELECT typrelid FROM pg_type WHERE oid = ANY (ARRAY(TABLE used))))) parts`

// uniqueKey is a unique index that can stand in for a primary key.
type uniqueKey struct {
	Columns  []string
	Identity bool // it is the replica identity
	Index    keyIndex
	// IdentitySQL makes it the replica identity of the table and all partitions.
	IdentitySQL string
}

// relation is the table, or one of its partitions at any depth.
type relation struct {
	Name     string // for a statement
	Kind     string // pg_class.relkind
	File     int64  // it changes when the rows are rewritten
	Root     bool   // it is the table itself
	Logged   bool
	Toast    bool // it can hold large values
	Full     bool // its replica identity is
	Identity []string
}

// treeQuery selects a table and its partitions, without the locks of pg_partition_tree.
func treeQuery(oid string) string {
	return `WITH RECURSIVE tree(oid) AS (SELECT ` + oid + ` UNION ALL
	SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = tree.oid WHERE (SELECT relispartition FROM pg_class WHERE oid = inhrelid))
`
}

// tableQuery selects the tableFacts of the table t.
var tableQuery = treeQuery("t.oid") + `SELECT pg_has_role(t.relowner, 'USAGE') AS owned, row_security_active(t.oid) AS hidden,
	has_schema_privilege(t.relnamespace, 'USAGE') AS mayUseSchema,
	(SELECT (` + refusalQuery + `) FROM (SELECT) one LEFT JOIN pg_publication p ON p.pubname = wanted.publication) AS refusal,
	(SELECT json_agg(u) FROM (SELECT array_agg(a.attname ORDER BY k.place) AS columns, i.indisreplident AS identity,
			json_build_object('oid', coalesce((SELECT oid FROM pg_constraint WHERE conindid = i.indexrelid AND conrelid = t.oid AND contype IN ('p', 'u')),
				i.indexrelid)::bigint, 'file', pg_relation_filenode(i.indexrelid)::bigint) AS index,
			(` + treeQuery("i.indexrelid") + `SELECT string_agg(format('ALTER TABLE %s.%I REPLICA IDENTITY USING INDEX %I;', c.relnamespace::regnamespace, c.relname, x.relname), ' ' ORDER BY c.oid)
				FROM pg_class x, pg_class c WHERE x.oid = ANY (ARRAY(TABLE tree)) AND c.oid = (SELECT indrelid FROM pg_index WHERE indexrelid = x.oid)) AS identitySQL
		FROM pg_index i, unnest(i.indkey[:i.indnkeyatts - 1]) WITH ORDINALITY k(attnum, place), pg_attribute a
		WHERE i.indrelid = t.oid AND i.indisunique AND i.indisvalid AND i.indimmediate AND i.indpred IS NULL AND i.indexprs IS NULL
			AND a.attrelid = t.oid AND a.attnum = k.attnum
		GROUP BY i.indexrelid, i.indisreplident HAVING bool_and(` + pg.NoNulls + ` AND a.attgenerated = '') ORDER BY NOT i.indisreplident, i.indexrelid) u) AS unique,
	EXISTS (SELECT FROM pg_constraint WHERE conrelid = t.oid AND contype = 'p' AND condeferrable) AS deferrableKey,
	ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = t.oid AND NOT attisdropped
		AND NOT has_column_privilege(t.oid, attnum, 'SELECT') ORDER BY 1) AS unreadable,
	ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = t.oid AND attgenerated = 'v' AND NOT attisdropped) AS virtual,
	(SELECT json_object_agg(attname, attcollation::regcollation) FROM pg_attribute WHERE attrelid = t.oid AND attcollation <> 0) AS collations,
	(SELECT json_object_agg(attname, xmin::text) FROM pg_attribute WHERE attrelid = t.oid AND attnum > 0) AS versions,
	(SELECT json_object_agg(a.attname, (` + nestedQuery + `)) FROM pg_attribute a WHERE a.attrelid = t.oid AND a.atttypid >= 16384) AS nested,
	(SELECT sum(greatest(c.reltuples::bigint, pg_stat_get_live_tuples(oid))) FROM pg_class c WHERE c.oid = ANY (ARRAY(TABLE tree)) AND c.relkind = 'r') AS rows,
	(SELECT json_agg(m) FROM (SELECT format('%s.%I', c.relnamespace::regnamespace, c.relname) AS name, c.relkind AS kind, c.relfilenode::bigint AS file,
		c.oid = t.oid AS root, c.relpersistence = 'p' AS logged, c.reltoastrelid <> 0 AS toast, c.relreplident = 'f' AS full,
		ARRAY(SELECT a.attname FROM pg_index i JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY (i.indkey[:i.indnkeyatts - 1])
			WHERE ` + isIdentity + `) AS identity
		FROM pg_class c WHERE c.oid = ANY (ARRAY(TABLE tree)) ORDER BY 1) m) AS relations,
	ARRAY(WITH RECURSIVE heirs(oid) AS (SELECT t.oid UNION SELECT inhrelid FROM heirs JOIN pg_inherits ON inhparent = heirs.oid)
		SELECT format('%s.%I', c.relnamespace::regnamespace, c.relname) FROM pg_class c
		WHERE t.relhassubclass AND c.oid = ANY (ARRAY(TABLE heirs)) AND c.oid <> t.oid AND NOT c.relispartition AND c.relpersistence <> 't' ORDER BY 1) AS heirs,
	ARRAY(SELECT DISTINCT p.pubname FROM pg_publication p LEFT JOIN pg_publication_rel r ON r.prpubid = p.oid AND r.prrelid = ANY (ARRAY(TABLE tree))
		WHERE (p.pubupdate OR p.pubdelete) AND (r.prattrs IS NOT NULL OR (r.oid IS NOT NULL OR p.puballtables) AND to_json(p)->>'pubgencols' = 'n'
			AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = t.oid AND attgenerated <> '' AND NOT attisdropped))) AS narrow`

type slotFacts struct {
	Usable    bool // it is for pgoutput and this database
	Lost      bool
	Confirmed lsn
	Retained  int64  // bytes of the log
	Reader    string // describes who has it open, if anyone
}

const slotQuery = `SELECT coalesce(plugin = 'pgoutput' AND database = current_database(), false) AS usable,
	wal_status = 'lost' OR to_json(s)->>'invalidation_reason' IS NOT NULL AS lost, confirmed_flush_lsn - '0/0' AS confirmed,
	CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_lsn() - restart_lsn END AS retained,
	(SELECT format('process %s (%s)', pid, application_name) FROM pg_stat_activity WHERE pid = active_pid) AS reader
FROM pg_replication_slots s WHERE slot_name = $1`

type publication struct {
	Identity      string // changes if it is recreated, or the table is removed and added again
	Version       string // changes if it is altered, or the table's schema is removed and added again
	Inserts, Rest bool   // it publishes them; the rest is updates, deletes and truncates
	ViaRoot       bool
	Columns       []string // nil if it lacks the table
	Filtered      bool
}

const publicationQuery = `SELECT concat(p.oid, '/', (SELECT oid FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid = t.oid)) AS identity,
	concat(p.xmin, '/', (SELECT oid FROM pg_publication_namespace WHERE pnpubid = p.oid AND pnnspid = t.relnamespace)) AS version,
	pubinsert AS inserts, pubupdate AND pubdelete AND pubtruncate AS rest, pubviaroot AS viaRoot, listed.attnames AS columns, listed.rowfilter IS NOT NULL AS filtered
FROM pg_publication p WHERE p.pubname = wanted.publication`

// inquiry asks for the facts of a table.
type inquiry struct {
	pg.Name
	Publication string
	Migrations  bool
}

// factsQuery answers each inquiry of the JSON array $1 whose table exists, after its index.
var factsQuery = `WITH wanted AS MATERIALIZED (SELECT place, (q->>'Schema')::name AS schema, (q->>'Table')::name AS name, (q->>'Publication')::name AS publication,
		(q->>'Migrations')::bool AS migrations FROM json_array_elements($1) WITH ORDINALITY inquiries(q, place)),
	listed AS MATERIALIZED (SELECT * FROM pg_publication_tables WHERE pubname = ANY (ARRAY(SELECT publication FROM wanted))
		AND tablename = ANY (ARRAY(SELECT name FROM wanted)))
SELECT wanted.place - 1, json_build_array(` + pg.TableJSON + `, (SELECT to_json(q) FROM (` + tableQuery + `) q),
	(SELECT to_json(q) FROM (` + publicationQuery + `) q), CASE WHEN migrations THEN (SELECT to_json(q) FROM (` + migrationQuery + `) q) END)
FROM wanted JOIN pg_namespace n ON n.nspname = wanted.schema JOIN pg_class t ON t.relnamespace = n.oid AND t.relname = wanted.name
	LEFT JOIN listed ON (listed.pubname, listed.schemaname, listed.tablename) = (wanted.publication, wanted.schema, wanted.name)`

// minVersion is the first whose catalog shows a publication's columns.
const minVersion = 150000

// survey reads the facts of the table alone.
func (c *config) survey(ctx context.Context, conn *pg.Conn) (*facts, error) {
	server, err := inspectServer(ctx, conn, "")
	if err != nil {
		return nil, err
	}
	return c.inspectTable(ctx, conn, server, "")
}

// inspectServer reads the facts that the members of a changefeed share.
func inspectServer(ctx context.Context, conn *pg.Conn, slot string) (*facts, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	f := &facts{slotName: slot}
	if err := queryJSON(ctx, conn, &f.serverFacts, serverQuery); err != nil {
		return nil, err
	}
	if f.Version < minVersion {
		return nil, fault(fmt.Sprintf("the server is PostgreSQL %d", f.Version/10000), fmt.Sprintf("upgrade it to %d or later", minVersion/10000))
	}
	return f, queryJSON(ctx, conn, &f.slot, slotQuery, slot)
}

// inspectTable returns those together with the source's own.
func (c *config) inspectTable(ctx context.Context, conn *pg.Conn, server *facts, publication string) (*facts, error) {
	all, err := inspectTables(ctx, conn, server, []inquiry{{Name: c.Table, Publication: publication, Migrations: c.Replayable()}})
	if err != nil {
		return nil, err
	}
	c.chooseKey(all[0])
	return all[0], nil
}

// inspectTables returns the facts of each inquiry.
func inspectTables(ctx context.Context, conn *pg.Conn, server *facts, wanted []inquiry) ([]*facts, error) {
	if len(wanted) == 0 {
		return nil, nil
	}
	all, err := queryFacts(ctx, conn, server, wanted)
	if slices.ContainsFunc(all, (*facts).omitsColumn) { // the publication's view ignores the query's snapshot, so it may just have been dropped
		return queryFacts(ctx, conn, server, wanted)
	}
	return all, err
}

func (f *facts) omitsColumn() bool {
	return f.isPublished() && slices.ContainsFunc(f.table.Columns, func(c pg.Column) bool { return f.sends(c) && !slices.Contains(f.publication.Columns, c.Name) })
}

func queryFacts(ctx context.Context, conn *pg.Conn, server *facts, wanted []inquiry) ([]*facts, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	argument, _ := json.Marshal(wanted) // it holds only strings
	rows, err := conn.Query(ctx, factsQuery, string(argument))
	if err != nil {
		return nil, err
	}
	all := make([]*facts, len(wanted))
	for i := range all {
		all[i] = new(*server)
		all[i].publicationName = wanted[i].Publication
	}
	for _, row := range rows {
		f := all[pg.Int(row[0])]
		if err := json.Unmarshal([]byte(row[1]), &[]any{&f.table, &f.tableFacts, &f.publication, &f.migration}); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// chooseKey lets a unique index stand in for the primary key: for a table the one that it declares as its key, and
// for a stream any by which its snapshot can resume.
func (c *config) chooseKey(f *facts) {
	if f.table == nil || c.Mode == capture.AsTable && c.isKey(f.table.Key) || c.Mode != capture.AsTable && (f.table.Key != nil || !c.Snapshot) {
		return
	}
	for _, u := range f.Unique {
		if c.Mode != capture.AsTable || c.isKey(u.Columns) {
			f.table.Key, f.DeferrableKey = u.Columns, false
			return
		}
	}
}

// queryJSON stores the row of a query in the fields of the same names. Without a row it changes nothing.
func queryJSON(ctx context.Context, conn *pg.Conn, into any, query string, args ...string) error {
	rows, err := conn.Query(ctx, "SELECT to_json(q) FROM ("+query+") q", args...)
	if err != nil || len(rows) == 0 {
		return err
	}
	return json.Unmarshal([]byte(rows[0][0]), into)
}

// sends reports whether the server can send a column's values.
func (f *facts) sends(c pg.Column) bool {
	return !c.Generated || f.Version >= generatedVersion && !slices.Contains(f.Virtual, c.Name)
}

// lacksIdentity reports whether neither the table nor any partition has a replica identity, on which others could rely.
func (f *facts) lacksIdentity() bool {
	return f.Refusal == noIdentity && !slices.ContainsFunc(f.Relations, func(r relation) bool { return r.Full || len(r.Identity) > 0 })
}

// rowKey returns the columns that identify a row, if there are any.
func (c *config) rowKey(f *facts) []string {
	if f.table.Key != nil {
		return f.table.Key
	}
	return c.Key
}
