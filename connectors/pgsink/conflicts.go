package pgsink

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors/internal/pg"
)

// The server checks a unique index row by row, so it can reject changes whose result is valid: a value moves
// to a key that is written before the one that gives it up, or two keys swap their values. The loader holds
// such changes back until it has written the others, and then:
//
//  1. tries them again while that makes progress, which resolves chains;
//  2. deletes the remaining keys' rows and inserts them again, which resolves cycles, but only if no foreign
//     key or trigger would act on that.

// maxRetries is the number of retried rows after which neither step begins another round. A round may
// resolve as little as one row.
const maxRetries = 10_000

// conflictCodes lists the SQLSTATEs that depend on other rows: a foreign key, a unique index and an exclusion constraint.
var conflictCodes = []string{"23503", "23505", "23P01"}

// replaceableSQL selects whether the user may delete rows and insert them again without side effects. A foreign
// key shows as an internal trigger on DELETE (8) of the table that it refers to.
const replaceableSQL = `SELECT pg_catalog.has_table_privilege(c.oid, 'DELETE') AND NOT c.relhasrules AND (c.relkind = 'p' OR NOT c.relhassubclass)
	AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE (NOT tgisinternal OR tgtype & 8 <> 0)
		AND (tgrelid = c.oid OR tgrelid IN (SELECT relid FROM pg_catalog.pg_partition_tree(c.oid))))
FROM pg_catalog.pg_class c WHERE c.oid = $1`

// conflict is the last change of a key that other rows have kept out of the table.
type conflict struct {
	row  chunkRow
	line []byte
	// rejected has the rejection of each of the key's changes since one was written.
	rejected []rejection
}

// conflicts holds them by the text of their keys.
type conflicts map[string]conflict

// hold keeps a rejected change for later.
func (l *loader) hold(r chunkRow, why rejection) {
	line := l.text[r.begin:r.end]
	key := l.encoder.key(line)
	l.held[key] = conflict{r, bytes.Clone(line), append(l.held[key].rejected, why)}
}

// supersede forgets the held changes of the keys of rows, which were written.
func (l *loader) supersede(rows []chunkRow) {
	for i := 0; i < len(rows) && len(l.held) > 0; i++ {
		delete(l.held, l.encoder.key(l.text[rows[i].begin:rows[i].end]))
	}
}

// resolve writes as many of the held changes as it can, and rejects the others.
func (l *loader) resolve(ctx context.Context) error {
	if err := l.retry(ctx); err != nil {
		return err
	}
	if err := l.replace(ctx); err != nil {
		return err
	}
	for _, c := range l.held {
		l.rejected = append(l.rejected, c.rejected...)
	}
	clear(l.held)
	return nil
}

// retry alternates its direction, so that a chain in either takes at most two rounds.
func (l *loader) retry(ctx context.Context) error {
	for tried, backward := 0, true; len(l.held) > 0 && tried < maxRetries; backward = !backward {
		tried += len(l.held)
		failed, err := l.attempt(ctx, l.held, l.statements, backward)
		if err != nil || len(failed) == len(l.held) {
			return err
		}
		l.held = failed
	}
	return nil
}

// replace removes the rows of all held keys before it writes any. A key whose change still fails must keep
// its row, which can be in the way of others, so the round is then undone and repeated without that key.
func (l *loader) replace(ctx context.Context) error {
	if len(l.held) < 2 {
		return nil
	}
	if row, err := l.conn.Row(ctx, replaceableSQL, fmt.Sprint(l.table.OID)); err != nil || row[0] != "t" {
		return err
	}
	remove, restoring := l.target.replacement(l.table, l.encoder.nullKeys)
	for rest, tried := maps.Clone(l.held), 0; len(rest) > 1 && tried < maxRetries; {
		tried += len(rest)
		l.fill(rest, false)
		if _, err := l.conn.CopyFrom(ctx, bytes.NewReader(l.text), "SAVEPOINT cycle; "+remove); err != nil {
			return pg.Classify(err)
		}
		failed, err := l.attempt(ctx, rest, restoring, false)
		if err != nil {
			return err
		}
		if len(failed) == 0 {
			maps.DeleteFunc(l.held, rest.has)
			return l.conn.Run(ctx, "DROP TABLE "+removedTable+"; RELEASE cycle")
		}
		if err := l.conn.Run(ctx, "ROLLBACK TO cycle; RELEASE cycle"); err != nil {
			return err
		}
		maps.DeleteFunc(rest, failed.has)
	}
	return nil
}

func (c conflicts) has(key string, _ conflict) bool { return c[key].line != nil }

// attempt writes some changes, and returns those that fail again.
func (l *loader) attempt(ctx context.Context, changes conflicts, s statements, backward bool) (conflicts, error) {
	l.fill(changes, backward)
	failed := conflicts{}
	err := l.apply(ctx, s, l.rows, func(rows []chunkRow, fault *rowFault) {
		if fault != nil {
			key := l.encoder.key(l.text[rows[0].begin:rows[0].end])
			failed[key] = changes[key]
		}
	})
	return failed, err
}

// fill replaces the chunk's rows with changes, in their order or its reverse.
func (l *loader) fill(changes conflicts, backward bool) {
	sorted := slices.SortedFunc(maps.Values(changes), func(a, b conflict) int { return compareIDs(a.row.id, b.row.id) })
	if backward {
		slices.Reverse(sorted)
	}
	l.reset()
	for _, c := range sorted {
		c.row.begin, c.row.end = len(l.text), len(l.text)+len(c.line)
		l.text, l.rows = append(l.text, c.line...), append(l.rows, c.row)
	}
}
