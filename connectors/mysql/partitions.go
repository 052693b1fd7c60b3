package mysql

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/internal/reread"
)

// The binlog names the partitions that a statement drops or truncates, but not their rows. So a table that is
// partitioned by ranges has their bounds in its position, and deletes the rows within them:
//
//  1. The bounds are those at the position. What the catalog has now counts only once the stream has caught up with it.
//  2. In between, statements can only shrink or remove what is known.
//  3. A partition that is not known has the table read again.

const partitionsQuery = `SELECT DISTINCT table_schema, table_name, partition_ordinal_position, partition_name, partition_expression, partition_description
FROM information_schema.partitions WHERE partition_method IN ('RANGE', 'RANGE COLUMNS') AND table_schema IN `

// partitionExpression matches a column, or a function of it.
var partitionExpression = regexp.MustCompile("(?i)^(?:(to_days|year|unix_timestamp)\\()?`?([^`(),+*/ -]+)`?\\)?$")

// beforeYearOne matches a date that no row can have. Many tables begin with a partition below it, for invalid dates.
var beforeYearOne = regexp.MustCompile(`^(0000|-\d{4,})-\d\d-\d\d`)

// ranges is the partitions of a table. It is stored as JSON, and is never modified.
type ranges struct {
	Column string      `json:"column"`
	Known  []partition `json:"known"`
	// Complete is set if the table has no other partitions. Only the catalog can tell that.
	Complete bool `json:"complete,omitempty"`
}

// partition has the rows in [From, To), as the column prints them. "" is no limit.
type partition struct {
	Name string `json:"n"`
	From string `json:"f,omitempty"`
	To   string `json:"t,omitempty"`
}

// rangesAhead is what the catalog has had when the server was at a place.
type rangesAhead struct {
	*ranges
	at binlog.Set
}

// followsPartitions reports whether the member is a table that can lose the rows of some.
func (m *member) followsPartitions() bool { return m.Replayable() && m.key != nil }

// lookAtPartitions sets the members' ahead.
func (s *stream) lookAtPartitions(ctx context.Context, conn *mysqlconn.Conn, members ...*member) error {
	members = slices.DeleteFunc(slices.Clone(members), func(m *member) bool { return !m.followsPartitions() })
	var databases, tables []string
	for _, m := range members {
		databases, tables = append(databases, mysqlconn.Literal(m.Table.Database)), append(tables, mysqlconn.Literal(m.Table.Table))
	}
	if tables == nil {
		return nil
	}
	rows, err := conn.Query(ctx, partitionsQuery+tuple(slices.Compact(databases))+" AND table_name IN "+tuple(tables)+" ORDER BY 1, 2, 3")
	if err != nil {
		return err
	}
	server, err := inspectServer(ctx, conn)
	if err != nil {
		return err
	}
	byTable := map[mysqlconn.Name][][]string{}
	for _, row := range rows {
		name := s.fold(mysqlconn.Name{Database: row[0], Table: row[1]})
		byTable[name] = append(byTable[name], row[3:])
	}
	for _, m := range members {
		m.ahead = rangesAhead{parseRanges(byTable[s.fold(m.Table)]), server.Executed}
		s.rangesDue = s.rangesDue || m.ahead.ranges != nil
	}
	return nil
}

// parseRanges reads each partition's name, expression and upper bound. It returns nil unless those bound one column.
func parseRanges(rows [][]string) *ranges {
	if len(rows) == 0 || len(rows) > capture.MaxPartitions {
		return nil
	}
	found := partitionExpression.FindStringSubmatch(rows[0][1])
	if found == nil {
		return nil
	}
	r, from := &ranges{Column: found[2], Complete: true}, ""
	for _, row := range rows {
		to, ok := parseLimit(strings.ToLower(found[1]), row[2])
		if !ok {
			return nil
		}
		r.Known, from = append(r.Known, partition{row[0], from, to}), to
	}
	return r
}

// parseLimit returns the least value of a column whose function, if any, reaches an upper bound.
func parseLimit(function, bound string) (value string, ok bool) {
	const unixEpoch = 719528 // as TO_DAYS counts
	n, err := strconv.ParseInt(bound, 10, 64)
	switch {
	case bound == "MAXVALUE":
		return "", true
	case function == "":
		value = strings.Trim(bound, "'")
		return value, value != ""
	case function == "to_days":
		value = time.Date(1970, 1, 1+int(n-unixEpoch), 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
	case function == "year":
		value = time.Date(int(n), 1, 1, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
	default:
		value = time.Unix(n, 0).UTC().Format(time.DateTime)
	}
	return value, err == nil
}

// adoptRanges copies partition bounds from the catalog into each table's position, once the binlog has reached the GTID
// set at which the bounds were read. It runs between transactions, and reports whether a position has changed.
func (s *stream) adoptRanges() (changed bool) {
	if !s.rangesDue {
		return false
	}
	s.rangesDue = false
	for _, m := range s.tables {
		switch now, was := m.ahead.ranges, m.pos.Partitions; {
		case now == nil:
		case s.cursor.Covers(m.ahead.at):
			changed = changed || was == nil || !was.Complete || !slices.Equal(was.Known, now.Known)
			m.pos.Partitions, m.ahead = now, rangesAhead{}
		default:
			s.rangesDue = true
		}
	}
	return changed
}

// takePartitions follows a statement that migrates the member's table, and reports whether that is all that it does.
func (s *stream) takePartitions(ctx context.Context, m *member, e binlog.Effect) (done bool, err error) {
	if err := s.aside(ctx, func(ctx context.Context, conn *mysqlconn.Conn) error { return s.lookAtPartitions(ctx, conn, m) }); err != nil {
		return false, err
	}
	r := m.pos.Partitions
	if e.Partitions == nil {
		if r != nil && r.isOutdatedBy(e) {
			m.pos.Partitions = nil
		} else if r != nil { // the statement may add a partition
			m.pos.Partitions = &ranges{Column: r.Column, Known: r.Known}
		}
		return false, nil
	}
	if !e.AddsNothing { // it reorganizes them, and ranges must still hold all rows
		if r != nil {
			m.pos.Partitions = r.without(e.Partitions, false)
		}
		return r != nil, nil
	}
	if m.counted < m.known { // an earlier session has done it
		m.counted++
		return true, nil
	}
	names := r.existing(e.Partitions)
	if len(names) == 0 {
		return true, nil
	}
	span := m.spanOf(names)
	if span == nil || len(m.pos.Ranges) > 0 { // a later part of the snapshot can have new rows there
		return false, nil
	}
	if err := s.flushBeforeTruncation(ctx); err != nil {
		return false, err
	}
	m.counted++
	step := &reread.Step{Before: m.pos.Offset, Span: span}
	m.chunk().BeginReread(step, s.clock)
	m.chunk().EndReread(step, s.clock)
	s.pace.Grown(m.chunk())
	if e.Verb == "DROP PARTITION" {
		m.pos.Partitions = r.without(e.Partitions, true)
	}
	return true, nil
}

func (r *ranges) isOutdatedBy(e binlog.Effect) bool {
	redefined := func(d binlog.Definition) bool { return strings.EqualFold(d.Column, r.Column) }
	return e.Kind != binlog.Alters || e.Repartitions || hasName(e.Dropped, r.Column) || slices.ContainsFunc(e.Modified, redefined)
}

// existing leaves out the names that are known to be no partition, as after DROP PARTITION IF EXISTS. r can be nil.
func (r *ranges) existing(names []string) []string {
	if r == nil || !r.Complete {
		return names
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return r.index(name) < 0 })
}

// index returns the position of a partition in Known, or -1.
func (r *ranges) index(name string) int {
	return slices.IndexFunc(r.Known, func(p partition) bool { return strings.EqualFold(p.Name, name) })
}

// lowerLimit returns From, or no limit if From is before all dates.
func (p partition) lowerLimit() string {
	if beforeYearOne.MatchString(p.From) {
		return ""
	}
	return p.From
}

// without forgets some partitions. The range of one that is dropped passes to the next.
func (r *ranges) without(names []string, dropped bool) *ranges {
	rest, all := &ranges{Column: r.Column, Complete: r.Complete && dropped}, slices.Clone(r.Known)
	for i, p := range all {
		if !hasName(names, p.Name) {
			rest.Known = append(rest.Known, p)
		} else if dropped && i+1 < len(all) && all[i+1].From == p.To {
			all[i+1].From = p.From
		}
	}
	return rest
}

// spanOf returns the rows of some partitions, or nil if that is not known.
func (m *member) spanOf(names []string) (span reread.Span) {
	r := m.pos.Partitions
	if r == nil {
		return nil
	}
	index := indexOf(m.loggedColumns, r.Column)
	if !slices.Contains(m.key, index) {
		return nil
	}
	parser := &columnParser{column: m.columns[index], key: true}
	for _, name := range names {
		i := r.index(name)
		if i < 0 {
			return nil
		}
		bound, ok := m.Bound(index, parser, r.Known[i].lowerLimit(), r.Known[i].To, nil)
		if !ok {
			return nil
		}
		span = append(span, []reread.Bound{bound})
	}
	return span
}
