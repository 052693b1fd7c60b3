package mysqlsink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// foreignKeysSQL selects the foreign keys of a table, and if it has deletes also those to it, with the other table.
const foreignKeysSQL = `SELECT constraint_name, referenced_table_schema, referenced_table_name FROM information_schema.key_column_usage
WHERE table_schema = %s AND table_name = %s AND referenced_table_name IS NOT NULL
UNION SELECT constraint_name, table_schema, table_name FROM information_schema.key_column_usage
WHERE %t AND referenced_table_schema = %[1]s AND referenced_table_name = %s ORDER BY 1`

// probes has a statement on a table and a column for each right. The server checks the right when it prepares the
// statement, also if the table is absent. Its catalog would not show the rights of roles.
var probes = map[string]string{
	"SELECT": "SELECT %[2]s FROM %[1]s",
	"INSERT": "INSERT INTO %s (%s) VALUES (NULL)",
	"UPDATE": "UPDATE %s SET %s = NULL",
	"DELETE": "DELETE FROM %[1]s",
	"ALTER":  "ALTER TABLE %s DROP COLUMN %s",
	"DROP":   "DROP TABLE %[1]s",
	"CREATE": "CREATE TABLE IF NOT EXISTS %s (%s INT PRIMARY KEY)",
}

var (
	upsertRights = []string{"SELECT", "INSERT", "UPDATE"}
	// keyRequired lists the errors of a server on which every table must have a primary key.
	keyRequired = []int{1173, 3750}
)

// state is what the server says about a target. What is hidden from the user counts as absent.
type state struct {
	hasDatabase           bool
	table                 *table
	markers               *mysqlconn.Table
	denied, deniedMarkers []string // rights
}

func (t *target) Check(ctx context.Context, env connectors.Env, conn sqlsink.Conn) error {
	s, err := t.newSession(ctx, env, conn)
	if err != nil {
		return err
	}
	found, err := s.inspect(ctx)
	if err != nil {
		return err
	}
	if found.table != nil {
		s.warnOfNullKeys(found.table)
		err = s.warnOfForeignKeys(ctx)
	}
	return cmp.Or(s.faults(found), err)
}

// prepare checks the setup, and creates the tables that are missing. That would commit a transaction.
func (s *session) prepare(ctx context.Context) error {
	found, err := s.inspect(ctx)
	if err == nil {
		err = s.faults(found)
	}
	if err == nil && found.markers == nil {
		err = s.conn.Run(ctx, fmt.Sprintf(createMarkersSQL, s.markers().SQL()))
	}
	if err != nil || found.table != nil {
		return err
	}
	create := s.createSQL(s.conn.MariaDB)
	if err = s.conn.Run(ctx, create); slices.Contains(keyRequired, mysqlconn.Code(err)) {
		err = s.conn.Run(ctx, s.createSQL(s.conn.MariaDB, "millrace_row BIGINT AUTO_INCREMENT PRIMARY KEY"))
	}
	if mysqlconn.Code(err) != 0 && !errors.Is(err, connectors.ErrTransient) {
		return sqlsink.Fault("adapt this statement, and run it: "+create, "the server does not create %s: %s", s.Table, mysqlconn.Message(err))
	}
	return err
}

func (s *session) inspect(ctx context.Context) (found state, _ error) {
	databases, err := s.conn.Query(ctx, "SELECT 1 FROM information_schema.schemata WHERE schema_name = "+mysqlconn.Literal(s.Table.Database))
	if err != nil {
		return found, err
	}
	found.hasDatabase = len(databases) > 0
	if found.table, err = s.describe(ctx); err != nil {
		return found, err
	}
	if found.markers, err = s.conn.Table(ctx, s.markers()); err != nil {
		return found, err
	}
	if found.denied, err = s.denied(ctx, s.Table, s.Rows.Columns[0].Name, s.rights(), found.table == nil && s.Create); err != nil {
		return found, err
	}
	found.deniedMarkers, err = s.denied(ctx, s.markers(), "nonce", upsertRights, found.markers == nil)
	return found, err
}

// rights returns those that the sink needs on its table.
func (t *target) rights() []string {
	switch {
	case t.Rows.Changes:
		return []string{"SELECT", "INSERT", "UPDATE", "DELETE"}
	case t.Upserts():
		return upsertRights
	}
	return []string{"SELECT", "INSERT"}
}

// denied returns those of some rights that the user lacks. Only with CREATE can any be granted on an absent table.
func (s *session) denied(ctx context.Context, name mysqlconn.Name, column string, rights []string, create bool) (lacking []string, _ error) {
	if create {
		rights = append(slices.Clip(rights), "CREATE")
	}
	for _, right := range rights {
		err := s.conn.Run(ctx, "PREPARE probe FROM "+mysqlconn.Literal(fmt.Sprintf(probes[right], name.SQL(), mysqlconn.Ident(column))))
		switch code := mysqlconn.Code(err); {
		case code == databaseDenied, code == tableDenied, code == columnDenied, right == "CREATE" && lacking != nil:
			lacking = append(lacking, right)
		case err != nil && code == 0, errors.Is(err, connectors.ErrTransient):
			return nil, err
		}
	}
	return lacking, nil
}

// faults returns a SetupError for everything that the sink cannot work with or create.
func (s *session) faults(found state) error {
	var faults []error
	database := mysqlconn.Ident(s.Table.Database)
	if !found.hasDatabase {
		faults = append(faults, sqlsink.Fault("CREATE DATABASE IF NOT EXISTS "+database+";", "the database %s does not exist, or %s has no right in it", database, s.conn.Account))
	}
	switch {
	case found.table != nil && found.table.View:
		return sqlsink.Fault("name a table", "%s is a view", s.Table)
	case found.table == nil && !s.Create:
		faults = append(faults, sqlsink.Fault(s.createSQL(s.conn.MariaDB), "%s does not exist or is hidden from the user, and create is not set", s.Table))
	case found.table != nil && found.denied == nil: // or some columns may be hidden
		_, err := s.newEncoder(found.table)
		faults = append(faults, err, s.tableFaults(found.table))
	}
	if found.markers != nil {
		faults = append(faults, engineFault(s.markers(), found.markers))
	}
	return errors.Join(append(faults, s.rightsFault(s.Table, found.denied), s.rightsFault(s.markers(), found.deniedMarkers))...)
}

func (s *session) rightsFault(name mysqlconn.Name, denied []string) error {
	if denied == nil {
		return nil
	}
	return sqlsink.Fault(fmt.Sprintf("GRANT %s ON %s TO %s;", list(denied), name.SQL(), s.conn.Account), "%s lacks rights on %s", s.conn.Account, name)
}

// warnOfForeignKeys warns of each foreign key between the table and that of another sink.
func (s *session) warnOfForeignKeys(ctx context.Context) error {
	others, _ := connectors.Service[connector.OtherTargets](s.env)
	if s.Replica || len(others) == 0 {
		return nil
	}
	keys, err := s.conn.Query(ctx, fmt.Sprintf(foreignKeysSQL, mysqlconn.Literal(s.Table.Database), mysqlconn.Literal(s.Table.Table), s.Rows.Changes))
	for _, key := range keys {
		if other := (mysqlconn.Name{Database: key[1], Table: key[2]}); other != s.Table && slices.Contains(others, other.String()) {
			s.WarnOfForeignKey(s.env, key[0], other.String())
		}
	}
	return err
}
