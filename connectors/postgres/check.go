package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/contract/connector"
)

// generatedVersion is the first that can publish generated columns.
const generatedVersion = 180000

// insufficientPrivilege is a SQLSTATE.
const insufficientPrivilege = "42501"

func fault(problem, fix string) error { return &connectors.SetupError{Problem: problem, Fix: fix} }

// check implements SourcePlan.Check.
func (c *config) check(ctx context.Context, env connectors.Env) error {
	return c.inTurn(ctx, func() error { return c.checkNow(ctx, env) })
}

func (c *config) checkNow(ctx context.Context, env connectors.Env) error {
	conn, err := c.connect(ctx, pg.Session{Dir: env.Dir})
	if err != nil {
		return err
	}
	defer conn.Close()
	f, err := c.newSource(env, nil).inspectUnread(ctx, conn)
	if err != nil {
		return err
	}
	faults := c.faults(f)
	if c.publication == "" && f.publication != nil && (!f.Owned || !f.MayCreate) {
		capture.Warn(env, "a run without --data or --brokers fails, because the user may not create its temporary publication; set publication: %s", f.publicationName)
	}
	if faults == nil {
		c.warnOfPartitions(env, f, nil)
	}
	err = c.checkReplication(ctx, env, f, faults)
	if faults != nil && f.Refusal != "" && c.publication == "" && f.isPublished() && f.publication.Rest {
		return &connector.PassableError{Err: err} // a run removes the table from the publication before it stops
	}
	return err
}

// checkReplication adds to other faults, if any, those of the user's right and the slot.
func (c *config) checkReplication(ctx context.Context, env connectors.Env, f *facts, faults error) error {
	c.warnOfStandbyNames(env, f, f.slotName)
	// Managed servers grant replication in ways of their own, so only an attempt tells.
	replication, err := c.connect(ctx, pg.Session{Dir: env.Dir, Replication: true})
	replication.Close()
	switch {
	case pg.Code(err) == insufficientPrivilege:
		err = fault("the user may not use replication", "ALTER ROLE "+pg.Ident(f.User)+" REPLICATION;")
	case faults != nil && errors.Is(err, connectors.ErrTransient):
		err = nil
	}
	if f.slot == nil || !f.slot.Lost {
		return errors.Join(faults, err)
	}
	lost := fault(invalidated(f.slotName), "`millrace plan` shows how a pipeline that has read from it continues; for any other, run `millrace cleanup`")
	if faults == nil && err == nil {
		return &connector.PassableError{Err: lost} // a run knows whether it has
	}
	return errors.Join(lost, faults, err)
}

// inspectUnread reads the facts without a position.
func (s *source) inspectUnread(ctx context.Context, conn *pg.Conn) (*facts, error) {
	server, err := inspectServer(ctx, conn, s.slotName())
	if err != nil {
		return nil, err
	}
	publication, err := s.choosePublication(ctx, conn, server.slotName)
	if err != nil {
		return nil, err
	}
	return s.inspectTable(ctx, conn, server, publication)
}

// checker collects what does not suit a source.
type checker struct {
	*config
	*facts
	capture.Faults
}

// faults returns a SetupError for each fault, joined.
func (c *config) faults(f *facts) error {
	k := &checker{config: c, facts: f}
	k.checkServer()
	if k.checkTable() {
		k.checkColumns()
		k.checkKey()
		k.checkIdentity()
		k.checkPublication()
		k.checkRefusal()
	}
	return errors.Join(k.Faults...)
}

func (k *checker) checkServer() {
	if k.Standby {
		k.Add("name the primary in the url", "the server is a standby")
	}
	if k.WALLevel != "logical" {
		k.Add("run this and restart the server: ALTER SYSTEM SET wal_level = logical;", "the server's wal_level is %s", k.WALLevel)
	}
	switch slot := k.facts.slot; {
	case slot == nil && k.FreeSlots < 1:
		k.Add(fmt.Sprint("drop one that is unused, or run this and restart the server: ALTER SYSTEM SET max_replication_slots = ", k.Slots+10, ";"),
			"all %d replication slots of the server are taken", k.Slots)
	case slot != nil && !slot.Usable:
		k.Add("set slot to another name", "the replication slot %s is for another database, or not for pgoutput", k.slotName)
	}
}

// checkTable reports whether the table can be examined further.
func (k *checker) checkTable() bool {
	switch {
	case k.table == nil || len(k.Relations) == 0:
		k.Add("create it, or correct the option table", "the database has no table %v", k.Table)
		return false
	case k.table.Kind != 'r' && k.table.Kind != 'p':
		k.Add("read its underlying tables", "%v is not a table, so it has no changes", k.Table)
		return false
	}
	for _, m := range k.Relations {
		if m.Kind == "f" {
			k.Add("read the other partitions, each with a source of its own", "the partition %s is a foreign table, which has no changes", m.Name)
		} else if !m.Logged {
			k.Add("ALTER TABLE "+m.Name+" SET LOGGED;", "%s is unlogged, so it has no changes", m.Name)
		}
	}
	if len(k.Heirs) > 0 && !k.only {
		k.Add("set only: true, and read each of those tables with a source of its own",
			"the source would omit the rows of the tables that inherit from %v: %s", k.Table, capture.ShortList(k.Heirs))
	}
	if !k.MayUseSchema && (k.Snapshot || k.facts.publication == nil && k.config.publication == "") {
		k.Add("GRANT USAGE ON SCHEMA "+pg.Ident(k.Table.Schema)+" TO "+pg.Ident(k.User)+";", "the user may not use the schema of %v", k.Table)
	}
	if !k.Snapshot {
		return true
	}
	read := k.NeededNames(k.table.Key...)
	if k.table.Key == nil {
		read = append(read, "ctid", "xmin", "tableoid") // see unkeyedSnapshot
	}
	if slices.ContainsFunc(read, func(name string) bool { return slices.Contains(k.Unreadable, name) }) {
		k.Add("GRANT SELECT ON "+k.Table.SQL()+" TO "+pg.Ident(k.User)+";", "the user may not read %v", k.Table)
	}
	if k.Hidden {
		k.Add("ALTER ROLE "+pg.Ident(k.User)+" BYPASSRLS;", "row security may hide rows of %v from the snapshot", k.Table)
	}
	return true
}

func (k *checker) checkColumns() {
	for i, name := range k.ColumnNames(k.rowKey(k.facts)...) {
		switch column := k.table.Column(name); {
		case !k.Needs(name):
		case column == nil:
			var names []string
			for _, c := range k.table.Columns {
				names = append(names, c.Name)
			}
			k.AddUnknownColumn(k.Table, name, names)
		case !k.sends(*column):
			k.Add("leave it out of the schema, and compute it in the pipeline", "the server does not send the generated column %s", name)
		case i < len(k.Schema.Columns) && !fits(*column, k.Schema.Columns[i].Type):
			k.Add("declare it "+naturalType(*column).String(), "the column %s is %s, which cannot be read as %s", name, column.TypeName, k.Schema.Columns[i].Type.Values())
		}
	}
}

func (k *checker) checkKey() {
	switch primary := k.table.Key; {
	case k.Mode != capture.AsTable, primary == nil && !k.Snapshot:
	case primary == nil:
		k.Add("set snapshot: false, or run: ALTER TABLE "+k.Table.SQL()+" ADD PRIMARY KEY ("+pg.Idents(k.Key)+");",
			"%v has no primary key, and no unique index on the source's key with NOT NULL columns; the snapshot of a table needs one", k.Table)
	case !k.isKey(primary):
		k.Add("set table: {key: ["+strings.Join(primary, ", ")+"]}", "the source's key is not the primary key of %v", k.Table)
	case k.DeferrableKey:
		k.Add("recreate it without DEFERRABLE, or read a stream with changes: all", "the primary key of %v is deferrable, so two rows can have one key for a while", k.Table)
	}
}

// isKey reports whether columns are those of the table's declared key, in any order.
func (c *config) isKey(columns []string) bool {
	return len(columns) == len(c.Key) && containsAll(columns, c.Key)
}

func containsAll(all, some []string) bool {
	return !slices.ContainsFunc(some, func(name string) bool { return !slices.Contains(all, name) })
}

// checkIdentity makes sure that updates and deletes come with the old values that the source needs. It also
// protects the application, whose updates fail once a table without a valid replica identity is published.
func (k *checker) checkIdentity() {
	if k.Mode == capture.InsertsOnly {
		return
	}
	var why string
	var statements []string
	for _, m := range k.Relations {
		if m.Full && k.Refusal == virtualColumn {
			k.Add("read only its inserts, or make the column STORED", "%s has REPLICA IDENTITY FULL and the virtual column %s, so publishing it would make its updates fail", m.Name, k.Virtual[0])
			return
		}
		if reason := k.needsFull(m); reason != "" && !m.Full && !k.isLatePartition(m) {
			why, statements = reason, append(statements, m.fullSQL())
		}
	}
	switch i := slices.IndexFunc(k.Unique, k.suffices); {
	case why == "":
	case i >= 0 && k.lacksIdentity():
		k.Add(k.Unique[i].IdentitySQL, "%v has no replica identity", k.Table)
	default:
		k.Add(k.fullFix(statements), "%v needs REPLICA IDENTITY FULL, because %s", k.Table, why)
	}
}

// suffices reports whether an index would do as the replica identity. The server logs less for it than for FULL.
func (k *checker) suffices(u uniqueKey) bool {
	return !slices.ContainsFunc(k.Relations, func(m relation) bool {
		m.Identity = u.Columns
		return k.needsFull(m) != ""
	})
}

// checkRefusal comes last, so that no table is published whose updates would fail. The other checks have a remedy
// for each reason but unsentColumn.
func (k *checker) checkRefusal() {
	if k.Refusal != "" && k.Faults == nil && k.Mode != capture.InsertsOnly {
		k.Add("ALTER PUBLICATION "+pg.Ident(k.publicationName)+" SET (publish_generated_columns = stored);", "publishing %v would make its updates fail, because %s", k.Table, k.Refusal)
	}
}

// fullFix returns statements of fullSQL, after whatever must precede them.
func (k *checker) fullFix(statements []string) string {
	fix := strings.Join(statements, " ")
	switch {
	case len(k.Virtual) > 0:
		fix = "first make the column " + k.Virtual[0] + " STORED, or the table's updates will fail; then run: " + fix
	case len(k.Narrow) > 0:
		fix = "first make the publication " + strings.Join(k.Narrow, ", ") + " publish all columns, or the table's updates will fail; then run: " + fix
	}
	return fix
}

func (m relation) fullSQL() string { return "ALTER TABLE " + m.Name + " REPLICA IDENTITY FULL;" }

// identifiesRows reports whether the replica identity of a relation includes the key.
func (k *checker) identifiesRows(m relation) bool {
	return len(m.Identity) > 0 && containsAll(m.Identity, k.rowKey(k.facts))
}

// needsFull returns why the replica identity of a relation is not enough, or "".
func (k *checker) needsFull(m relation) string {
	if !k.identifiesRows(m) {
		return "its replica identity does not include a key"
	}
	for _, name := range k.ColumnNames() {
		switch column := k.table.Column(name); {
		case column == nil || slices.Contains(m.Identity, name):
		case k.Mode == capture.AllChanges:
			return "a delete would lack the column " + name
		case m.Toast && canBeLarge(*column) && !k.waiveToast && !k.Follows():
			return "an update omits a large value of " + name + " that it leaves unchanged (toast: error accepts that)"
		}
	}
	return ""
}

func (k *checker) checkPublication() {
	p, name := k.facts.publication, k.publicationName
	alter := "ALTER PUBLICATION " + pg.Ident(name)
	switch {
	case p == nil && k.config.publication != "":
		k.Add(k.publishStatement(k.facts)+";", "the database has no publication %s", name)
	case p == nil && (!k.Owned || !k.MayCreate):
		if strings.HasPrefix(name, temporaryPrefix) {
			k.publicationName = "millrace"
		}
		k.Add("set publication: "+k.publicationName+", and have the table's owner run: "+k.publishStatement(k.facts)+";",
			"the user may not create a publication, which takes owning %v and the right CREATE on the database", k.Table)
	case p == nil:
	case k.table.Kind == 'p' && !p.ViaRoot:
		k.Add(alter+" SET (publish_via_partition_root = true);", "the publication %s does not publish partitions as their table", name)
	case p.Columns == nil && k.config.publication == "" && k.Owned: // see member.publish
	case p.Columns == nil:
		k.Add(alter+" ADD TABLE "+k.Table.SQL()+";", "the publication %s lacks %v", name, k.Table)
	case !p.Inserts || !p.Rest && k.Mode != capture.InsertsOnly:
		k.Add(alter+" SET (publish = '"+k.published()+"');", "the publication %s omits some kinds of change", name)
	case p.Filtered:
		k.Add("use a publication without WHERE, and filter in the pipeline", "the publication %s omits rows of %v", name, k.Table)
	default:
		k.checkPublishedColumns(alter)
	}
}

func (k *checker) checkPublishedColumns(alter string) {
	for _, name := range k.NeededNames(k.rowKey(k.facts)...) {
		column, fix := k.table.Column(name), "use a publication without a list of columns"
		if column == nil || !k.sends(*column) || slices.Contains(k.facts.publication.Columns, name) {
			continue
		}
		if column.Generated {
			fix = alter + " SET (publish_generated_columns = stored);"
		}
		k.Add(fix, "the publication %s omits the column %s", k.publicationName, name)
	}
}
