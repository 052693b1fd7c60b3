package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// unkeyedSnapshot identifies the snapshot of a table without a key, which is read in the order of its storage.
//
// No key tells which changes a later snapshot has, so that cannot take the place of an interrupted one. But it
// still holds the first one's rows, if the table has only grown:
//
//  1. They are the rows whose transactions the first snapshot saw.
//  2. If their places have the same checksum, none was changed or moved. They then come in the same order, and the
//     position's Offset counts those that were read.
//  3. The stream starts at the first snapshot's LSN, and has all other rows.
type unkeyedSnapshot struct {
	Transactions string `json:"transactions"` // a pg_snapshot: xmin:xmax:xip,xip
	Checksum     string `json:"checksum"`
}

// storageOrder makes a scan return the rows from the first page to the last.
const storageOrder = `SET LOCAL synchronize_seqscans = off; SET LOCAL max_parallel_workers_per_gather = 0; SET LOCAL enable_seqscan = on;
SET LOCAL enable_indexscan = off; SET LOCAL enable_indexonlyscan = off; SET LOCAL enable_bitmapscan = off`

const checksumQuery = `SELECT concat(count(*), '/', sum(hashtextextended(concat_ws(' ', tableoid, ctid, xmin), 0))) FROM %s WHERE %s`

// unkeyedQuery returns a query for the rows that are left, and the snapshot that they belong to.
func (m *member) unkeyedQuery(ctx context.Context) (string, *unkeyedSnapshot, error) {
	if m.copied != nil { // it begins again instead
		return m.selectRows(), &unkeyedSnapshot{}, nil
	}
	now, err := m.session.snapshot.Row(ctx, storageOrder+"; SELECT pg_current_snapshot()")
	if err != nil {
		return "", nil, err
	}
	first, where := m.pos.Unkeyed, "true"
	if first != nil {
		where = seenBy(first.Transactions, now[0])
	}
	sum, err := m.session.snapshot.Row(ctx, fmt.Sprintf(checksumQuery, m.from(), where))
	switch {
	case err != nil:
		return "", nil, err
	case first == nil:
		first = &unkeyedSnapshot{now[0], sum[0]}
	case first.Checksum != sum[0]:
		return "", nil, m.stop(ctx, capture.UnkeyedChanged)
	}
	return fmt.Sprintf("%s WHERE %s OFFSET %d", m.selectRows(), where, m.pos.Offset), first, nil
}

// seenBy returns the condition that a row, read in the snapshot now, is from a transaction that an earlier one saw.
// A row has only the low 32 bits of its transaction's ID.
func seenBy(earlier, now string) string {
	const low = 1<<32 - 1
	end, running := parseSnapshot(earlier)
	nowEnd, _ := parseSnapshot(now)
	where := fmt.Sprintf("(xmin::text::bigint - %d) & %d >= %d", end, low, nowEnd-end)
	if running != nil {
		ids := make([]string, len(running))
		for i, id := range running {
			ids[i] = fmt.Sprint(id & low)
		}
		where += " AND xmin::text::bigint NOT IN (" + strings.Join(ids, ", ") + ")"
	}
	return where
}

// parseSnapshot returns the first transaction that had not begun, and the earlier ones that had not committed.
// In a slot's snapshot xmax can be below xmin, because it leaves out the first commits that the slot passes.
func parseSnapshot(text string) (end int64, running []int64) {
	for i, number := range strings.FieldsFunc(text, func(r rune) bool { return r == ':' || r == ',' }) {
		if i < 2 {
			end = max(end, pg.Int(number))
		} else {
			running = append(running, pg.Int(number))
		}
	}
	return end, running
}
