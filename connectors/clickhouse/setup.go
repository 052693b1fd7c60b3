package clickhouse

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/flat"
)

const (
	// ownWindow is the window of a table that the sink creates, and the server's default for replicated ones.
	ownWindow = 10_000
	// maxPartitions is the server's default limit on the partitions of one insert.
	maxPartitions = 100
	// maxViewDepth bounds the chain of materialized views that is checked.
	maxViewDepth = 8

	orAtLeastOnce = "set guarantee: " + atLeastOnce
)

// inspection compares a target with the server's tables, and changes nothing.
type inspection struct {
	*target
	client   *client
	faults   []error
	warnings []string
}

// check implements connectors.SinkPlan.Check.
func (t *target) check(ctx context.Context, env connectors.Env) error {
	c, err := t.connect(env)
	if err != nil {
		return err
	}
	defer c.close()
	in := &inspection{target: t, client: c}
	table, err := in.run(ctx)
	if err != nil {
		return err
	}
	if err := in.checkRights(ctx, table == nil && t.create); err != nil {
		return err
	}
	if logger := env.Logger; logger != nil {
		for _, warning := range in.warnings {
			logger.Warn(warning)
		}
	}
	return errors.Join(in.faults...)
}

// prepare returns the table, which it creates if it may, or what is wrong with it. was is its identity, once it has got rows.
func (t *target) prepare(ctx context.Context, c *client, env connectors.Env, was string) (*table, error) {
	in := &inspection{target: t, client: c}
	table, err := in.run(ctx)
	if v := t.compare(table, was); err == nil && was != "" && v.Broken {
		return nil, env.Broken(v)
	}
	if err == nil && table == nil && in.faults == nil {
		if _, err = query[struct{}](ctx, c, t.createSQL()); err == nil {
			table, err = in.run(ctx)
		}
		if err == nil && table == nil { // as when a balancer has picked another server
			err = connectors.Transient(fmt.Errorf("%s was created, but does not exist", t.table))
		}
	}
	return table, errors.Join(append(in.faults, err)...)
}

// run returns the table, or nil if it does not exist.
func (in *inspection) run(ctx context.Context) (*table, error) {
	table, err := findTable(ctx, in.client, in.table)
	if err != nil {
		return nil, err
	}
	if table == nil {
		return nil, in.checkAbsent(ctx)
	}
	if err := table.describe(ctx, in.client); err != nil {
		return nil, err
	}
	if b, err := in.newBlock(table); err != nil {
		in.faults = append(in.faults, err)
	} else {
		in.checkNullKeys(b)
	}
	switch {
	case in.rows.Changes && (in.exactlyOnce || table.Engine != "Distributed"):
		err = in.checkReplacing(ctx, table)
	case in.exactlyOnce:
		in.checkWindow(table, table.name().String())
	}
	if err == nil && in.exactlyOnce {
		err = in.checkViews(ctx, table, maxViewDepth)
	}
	return table, err
}

func (in *inspection) fault(fix, format string, args ...any) {
	in.faults = append(in.faults, fault(fix, format, args...))
}

// checkNullKeys warns of each column of the key that can be null in the rows, but not in the table.
func (in *inspection) checkNullKeys(b *block) {
	for i, c := range in.rows.Columns {
		if c.Key && c.Type.Nullable && !b.fields[i].nullable {
			in.warnings = append(in.warnings, fmt.Sprintf("the key %s can be null, and such a row fails in %s; replace the null with ??, or write to a table in which it is Nullable", ident(c.Name), in.table))
		}
	}
}

func (in *inspection) checkAbsent(ctx context.Context) error {
	if database := in.table.database; database != "" {
		found, err := query[struct{}](ctx, in.client, "SELECT name FROM system.databases WHERE name = "+literal(database))
		if err != nil {
			return err
		}
		if found == nil {
			in.fault("CREATE DATABASE "+ident(database)+";", "the database %s does not exist", ident(database))
		}
	}
	if !in.create {
		in.fault(in.createSQL()+";", "%s does not exist, and create is not set", in.table)
	}
	return nil
}

func (in *inspection) checkRights(ctx context.Context, creates bool) error {
	rights := "INSERT"
	if creates {
		rights += ", CREATE TABLE"
	}
	grant := fmt.Sprintf("GRANT %s ON %s", rights, in.table.SQL())
	granted, err := query[struct{ Result int }](ctx, in.client, "CHECK "+grant)
	if exceptionOf(err, codeSyntax) != nil { // an older server tells at the first insert
		return nil
	}
	if err != nil || len(granted) != 1 || granted[0].Result != 0 {
		return err
	}
	users, err := query[struct{ Name string }](ctx, in.client, "SELECT currentUser() AS name")
	for _, user := range users {
		in.fault(grant+" TO "+ident(user.Name)+";", "%s lacks rights on %s", ident(user.Name), in.table)
	}
	return err
}

// checkWindow requires that a table drops repeated inserts. what names it in messages.
func (in *inspection) checkWindow(t *table, what string) {
	w := t.window()
	widen := fmt.Sprintf("ALTER TABLE %s MODIFY SETTING %s = %d;", t.name().SQL(), w.setting, ownWindow)
	switch {
	case w.setting == "":
		in.fault("write to a table of the MergeTree family, or "+orAtLeastOnce, "%s has the engine %s, which does not drop a repeated insert", what, t.Engine)
	case w.blocks == 0:
		in.fault(widen, "%s has no deduplication window, so a repeated insert would double its rows", what)
	case t.Disabled != "":
		in.fault("add deduplicate_insert=enable to the url's parameters", "the user's settings turn off deduplication in %s", what)
	case w.blocks < maxPartitions && t.PartitionKey != "":
		in.warnings = append(in.warnings, fmt.Sprintf("%s remembers %d blocks, and an insert has one for each partition, so a repeat can double rows; %s", what, w.blocks, widen))
	}
}

// checkViews requires a window of each table that a materialized view fills from t.
func (in *inspection) checkViews(ctx context.Context, t *table, depth int) error {
	for i := range min(len(t.Views), len(t.ViewDatabases)) {
		viewName := name{t.ViewDatabases[i], t.Views[i]}
		view, err := findTable(ctx, in.client, viewName)
		var filled *table
		if view != nil && view.Target != "" && depth > 0 {
			filled, err = findTable(ctx, in.client, name{view.TargetDatabase, view.Target})
		}
		if err != nil {
			return err
		}
		if filled == nil {
			in.warnings = append(in.warnings, fmt.Sprintf("cannot check the target of the view %s; without a deduplication window, a repeated insert doubles its rows", viewName))
			continue
		}
		if filled.Engine != "Null" { // which only feeds other views
			in.checkWindow(filled, "the target of the view "+viewName.String())
		}
		if err := in.checkViews(ctx, filled, depth-1); err != nil {
			return err
		}
	}
	return nil
}

// checkReplacing requires that a later version of a key replaces the earlier one.
func (in *inspection) checkReplacing(ctx context.Context, t *table) error {
	recreate := "rename the table, and run " + in.createSQL() + ";"
	if !t.replacesByVersion() || !in.rows.IsKey(t.orderedBy()) {
		in.fault(recreate, "the rows are the changes of a table, so %s must be a ReplacingMergeTree(%s, %s) that is ordered by (%s)",
			in.table, versionColumn, deletedColumn, idents(in.rows.Key))
		return nil
	}
	if t.PartitionKey == "" {
		return nil
	}
	used, err := query[columnInfo](ctx, in.client,
		fmt.Sprintf("SELECT name FROM system.columns WHERE database = %s AND table = %s AND is_in_partition_key", literal(t.Database), literal(t.Name)))
	for _, c := range used {
		if !slices.Contains(in.rows.Key, c.Name) {
			in.fault(recreate, "%s is partitioned by %s, which is not in the key, so the versions of a row would never be merged", in.table, ident(c.Name))
		}
	}
	return err
}

func (t *target) createSQL() string {
	var columns []string
	for _, c := range t.rows.Columns {
		columns = append(columns, ident(c.Name)+" "+typeName(c.Type))
	}
	return t.createWith(columns)
}

// createWith turns on fsync, since an insert that was answered is never repeated.
func (t *target) createWith(columns []string) string {
	engine := "MergeTree"
	order := "tuple()"
	settings := fmt.Sprintf("non_replicated_deduplication_window = %d, fsync_after_insert = 1, fsync_part_directory = 1", ownWindow)
	if t.rows.Key != nil {
		order = "(" + idents(t.rows.Key) + ")"
	}
	if slices.ContainsFunc(t.rows.Columns, func(c flat.Column) bool { return c.Key && c.Type.Nullable }) {
		settings += ", allow_nullable_key = 1"
	}
	if t.rows.Changes {
		columns = append(columns, versionColumn+" "+versionType, deletedColumn+" "+deletedType)
		engine = fmt.Sprintf("ReplacingMergeTree(%s, %s)", versionColumn, deletedColumn)
	}
	return fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s) ENGINE = %s ORDER BY %s SETTINGS %s", t.table.SQL(), strings.Join(columns, ", "), engine, order, settings)
}
