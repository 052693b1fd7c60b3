package clickhouse

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
)

// maxViolations bounds the rows of a delivery that may violate a constraint. The server names only the
// first, so each costs another insert of all the others.
const maxViolations = 100

var violatingRow = regexp.MustCompile(`^Constraint .*? is violated at row (\d+)\.`)

// sink delivers one partition.
type sink struct {
	*target
	env    connectors.Env
	client *client // nil before the first delivery
	first  attempt // at the last delivery
}

// attempt tells how old a delivery's token may be in the server's memory.
type attempt struct {
	delivery string
	at       time.Time
	inserts  int64 // target.inserts at the time
	warned   bool
	// inherited is set for the sink's first delivery, which an earlier run may have inserted.
	inherited bool
	// leftOut has the rows that an insert lacked which may have used up the token. They stay rejected.
	leftOut map[connectors.RowID]error
}

// Deliver implements connectors.OutboxSink.
func (s *sink) Deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) (err error) {
	if s.client == nil {
		if s.client, err = s.connect(s.env); err != nil {
			return err
		}
	}
	table, err := s.prepare(ctx, s.client, s.env, d.Target)
	if err != nil || d.From == d.To {
		return err
	}
	s.watchRepeat(d, table)
	reportDrop, err := s.watchDrop(ctx, d, table)
	if err != nil {
		return err
	}
	known := map[connectors.RowID]error{}
	maps.Copy(known, s.first.leftOut)
	for range maxViolations + 1 {
		b, err := s.newBlock(table)
		if err != nil {
			return err
		}
		if err := b.fill(ctx, d, known); err != nil {
			return err
		}
		// The other rows wait with one that stops the run. They would use up the token, and once the table is
		// corrected, it would drop the repeat with that row.
		if !d.Strict || len(b.rejected) == 0 {
			err = s.insert(ctx, s.token(d, table, b.rejected), b)
			if row, why := violation(err, table, len(b.rows)); why != nil {
				known[b.rows[row]] = why
				continue
			}
			s.first.leaveOut(b.rejected)
		}
		if err != nil {
			return err
		}
		for _, r := range b.rejected {
			rowError(r.id, r.err)
		}
		return reportDrop()
	}
	return fault("drop the constraint until this batch is delivered, and filter such rows in the pipeline",
		"more than %d rows of a batch violate a constraint of %s", maxViolations, s.table)
}

// Close implements connectors.OutboxSink.
func (s *sink) Close() error {
	if s.client != nil {
		s.client.close()
	}
	return nil
}

// token returns the deduplication token of an attempt.
func (s *sink) token(d connectors.Delivery, t *table, rejected []rejection) string {
	switch {
	case s.needsToken(t):
	case t.window().lossy:
		return d.ID() + "-" + rand.Text() // without any, the server would use the block's hash
	case len(rejected) > 0:
		return d.ID() + "-" + digest(rejected) // so that a repeat with more rows is not dropped
	}
	return d.ID()
}

// needsToken reports whether a repeat would break the guarantee. Versions protect a table, but not its views.
func (s *sink) needsToken(t *table) bool {
	return s.exactlyOnce && (!s.rows.Changes || len(t.Views) > 0)
}

func (s *sink) insert(ctx context.Context, token string, b *block) error {
	if len(b.rows) == 0 {
		return nil
	}
	answer, err := s.client.post(ctx, url.Values{
		"query": {fmt.Sprintf("INSERT INTO %s (%s) FORMAT Native", s.table.SQL(), idents(b.names()))},

		"insert_deduplication_token":                         {token},
		"insert_deduplicate":                                 {"1"},
		"deduplicate_blocks_in_dependent_materialized_views": {"1"},
		// The answer must mean that the rows are stored.
		"async_insert":            {"0"},
		"insert_distributed_sync": {"1"},
		// If the table has just been altered, the insert must fail rather than change or drop values.
		"input_format_native_allow_types_conversion": {"0"},
		"input_format_null_as_default":               {"0"},
		"input_format_skip_unknown_fields":           {"0"},
		// The block must not be cut, so that all attempts agree on its parts and on the numbers of its rows.
		"max_insert_block_size": {strconv.Itoa(len(b.rows) + 1)},
	}, b.native())
	if err == nil && len(bytes.TrimSpace(answer)) > 0 {
		return notClickHouse("the answer to an insert is not empty")
	}
	if err == nil {
		s.inserts.Add(1)
	}
	return err
}

// violation returns the row of an insert that violates one of the table's own constraints, and its error.
// The server checks them before it stores anything, so the token is still unused.
func violation(err error, table *table, rows int) (row int, why error) {
	e := exceptionOf(err, codeConstraint)
	if e == nil {
		return 0, nil
	}
	found := violatingRow.FindStringSubmatch(e.message)
	if found == nil || !strings.Contains(found[0], table.UUID) && !strings.Contains(found[0], " for table "+table.name().String()+" ") {
		return 0, nil
	}
	if row, _ = strconv.Atoi(found[1]); row < 1 || row > rows {
		return 0, nil
	}
	return row - 1, errors.New(e.Problem)
}

// watchRepeat warns if the token may not tell the table whether an earlier attempt at the delivery has arrived.
func (s *sink) watchRepeat(d connectors.Delivery, t *table) {
	if s.first.delivery != d.ID() {
		s.first = attempt{delivery: d.ID(), at: time.Now(), inserts: s.inserts.Load(), inherited: s.first.delivery == ""}
		return
	}
	logger := s.env.Logger
	w := t.window()
	age := time.Since(s.first.at)
	var warning string
	switch {
	case logger == nil || s.first.warned || !s.needsToken(t) || w.blocks == 0:
		return
	case s.inserts.Load()-s.first.inserts >= w.blocks, w.age > 0 && age >= w.age:
		warning = "an insert is repeated beyond the deduplication window; if an earlier attempt arrived, its rows are doubled"
	case w.lossy && t.UptimeSeconds < int64(age/time.Second):
		warning = "the server has restarted during an insert; if it crashed while committing it, it drops the repeat and the rows are lost"
	default:
		return
	}
	s.first.warned = true
	logger.Warn(warning, "table", s.table.String(), "token", d.ID())
}
