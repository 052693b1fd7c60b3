package clickhouse

import (
	"bytes"
	"context"
	"errors"
	"fmt"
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
}

// Deliver implements connectors.OutboxSink.
func (s *sink) Deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) (err error) {
	if s.client == nil {
		if s.client, err = s.connect(s.env); err != nil {
			return err
		}
	}
	table, err := s.prepare(ctx, s.client)
	if err != nil {
		return err
	}
	s.watchWindow(d, table.window())
	for violations := map[connectors.RowID]error{}; len(violations) <= maxViolations; {
		b, err := s.newBlock(table.columns)
		if err != nil {
			return err
		}
		if err := b.fill(ctx, d, violations); err != nil {
			return err
		}
		if err = s.insert(ctx, d, b); err == nil {
			for _, r := range b.rejected {
				rowError(r.id, r.err)
			}
			return nil
		}
		row, why := violation(err, table, len(b.rows))
		if why == nil {
			return err
		}
		violations[b.rows[row]] = why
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

func (s *sink) insert(ctx context.Context, d connectors.Delivery, b *block) error {
	if len(b.rows) == 0 {
		return nil
	}
	answer, err := s.client.post(ctx, url.Values{
		"query": {fmt.Sprintf("INSERT INTO %s (%s) FORMAT Native", s.table.SQL(), idents(b.names()))},

		"insert_deduplication_token":                         {d.ID()},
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

// watchWindow warns if the table may have forgotten an earlier attempt at the delivery, whose answer was lost.
func (s *sink) watchWindow(d connectors.Delivery, w window) {
	if s.first.delivery != d.ID() {
		s.first = attempt{delivery: d.ID(), at: time.Now(), inserts: s.inserts.Load()}
	}
	passed := s.inserts.Load()-s.first.inserts >= w.blocks || w.age > 0 && time.Since(s.first.at) >= w.age
	if logger := s.env.Logger; passed && s.exactlyOnce && !s.rows.Changes && !s.first.warned && logger != nil {
		s.first.warned = true
		logger.Warn("an insert is repeated beyond the deduplication window; if an earlier attempt arrived, its rows are doubled", "table", s.table.String(), "token", d.ID())
	}
}
