package pgsink

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/contract/connector"
)

const (
	// replicaSQL skips foreign keys, as PostgreSQL's own subscribers do.
	replicaSQL = `SELECT pg_catalog.set_config('session_replication_role', 'replica', true)`
	// foreignKeysSQL selects the foreign keys of a table, and if it has deletes also those to it, with the other table.
	foreignKeysSQL = `SELECT k.conname, n.nspname, c.relname FROM pg_catalog.pg_constraint k
JOIN pg_catalog.pg_class c ON c.oid IN (k.conrelid, k.confrelid) AND c.oid <> $1 JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE k.contype = 'f' AND (k.conrelid = $1 OR $2 AND k.confrelid = $1) ORDER BY 1`

	insufficientPrivilege = "42501"
	// parameterGrantsVersion is the first with GRANT SET ON PARAMETER.
	parameterGrantsVersion = 150000
)

// inspectReplica notes the fault of a user who may not act as a replica. It tries, since hosted servers allow
// that in ways of their own.
func (t *target) inspectReplica(ctx context.Context, conn *pg.Conn, s *state, version int64) error {
	if !t.Replica {
		return nil
	}
	if err := conn.Run(ctx, replicaSQL); pg.Code(err) != insufficientPrivilege {
		return err
	}
	fix := "GRANT SET ON PARAMETER session_replication_role TO " + pg.Ident(s.user) + ";"
	if version < parameterGrantsVersion {
		fix = "connect as a superuser, or drop the foreign keys and remove the option"
	}
	s.replicaFault = sqlsink.Fault(fix, "%s may not set session_replication_role, which replica needs", pg.Ident(s.user))
	return nil
}

// warnOfForeignKeys warns of each foreign key between the table and that of another sink.
func (t *target) warnOfForeignKeys(ctx context.Context, conn *pg.Conn, env connectors.Env, table *relation) error {
	others, _ := connectors.Service[connector.OtherTargets](env)
	if t.Replica || table == nil || len(others) == 0 || env.Logger == nil {
		return nil
	}
	keys, err := conn.Query(ctx, foreignKeysSQL, fmt.Sprint(table.OID), fmt.Sprint(t.Rows.Changes))
	for _, key := range keys {
		if other := (pg.Name{Schema: key[1], Table: key[2]}); slices.Contains(others, other.String()) {
			t.WarnOfForeignKey(env, key[0], other.String())
		}
	}
	return err
}
