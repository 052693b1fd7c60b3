package binlog

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// The server's errors.
const (
	codeDatabaseDenied = 1044
	codeLoginDenied    = 1045
	codeTableDenied    = 1142
	codeNoTable        = 1146
	codeLockTimeout    = 1205
	codeDenied         = 1227
	codeBinlog         = 1236
)

const selectNow = "SELECT CAST(UNIX_TIMESTAMP(NOW(6)) * 1000000 AS SIGNED)"

// owner follows each transaction in gtid_owned.
var owner = regexp.MustCompile(`#\d+`)

// Place is an offset in one of a server's binlog files.
type Place struct {
	File   string
	Offset int64
}

// Server is what a server says of its binlog at one time.
type Server struct {
	Executed, Purged Set
	Committing       Set           // MySQL sends these before they count as executed: for seconds, if it waits for a replica
	Off              bool          // its binlog or its GTIDs; the first of Faults says which
	Now              int64         // in µs, taken after Executed
	Replica          bool          // it replicates from a primary, so it may only lag
	Retention        time.Duration // 0 if it keeps its files
	LogsCascades     bool          // the binlog has the rows that foreign keys change
	RDS              bool          // Amazon RDS or Aurora, where RDSRetention applies
	Faults           []error       // a SetupError for each wrong setting and missing right

	mariaDB, foldsNames bool

	id            string  // MySQL's server_uuid, or MariaDB's server_id
	history       []GTID  // on MariaDB, the last of each server in each domain
	ends          []Place // of its files
	only, ignored string  // databases, with commas between them
}

// Inspect asks a server about its binlog. It is cheap enough to call every few seconds.
func Inspect(ctx context.Context, conn *mysqlconn.Conn) (*Server, error) {
	v, err := show(ctx, conn, showSettings)
	if err != nil {
		return nil, err
	}
	s := &Server{mariaDB: conn.MariaDB, foldsNames: conn.FoldsNames, id: cmp.Or(v["server_uuid"], v["server_id"]),
		Retention: v.retention(), RDS: v.onRDS(), LogsCascades: v["innodb_native_foreign_keys"] == "OFF",
		Off: v["log_bin"] != "ON" || !conn.MariaDB && v["gtid_mode"] != "ON"}
	if err = s.readRole(ctx, conn); err == nil {
		err = s.readFiles(ctx, conn)
	}
	s.Faults = v.faults(conn, s.Replica)
	if mysqlconn.Code(err) == codeDenied {
		s.Faults = append(s.Faults, denied(conn, err, "list the binlog's files", either(conn, "REPLICATION CLIENT", "BINLOG MONITOR")+" ON *.*"))
	} else if err != nil {
		return nil, err
	}
	if err := s.readHistory(ctx, conn); err != nil {
		return nil, err
	}
	return s, nil
}

func either(conn *mysqlconn.Conn, mysql, mariaDB string) string {
	if conn.MariaDB {
		return mariaDB
	}
	return mysql
}

func denied(conn *mysqlconn.Conn, cause error, action, right string) error {
	return mysqlconn.Explain(cause, "the user may not "+action, "GRANT "+right+" TO "+conn.Account+";")
}

func (s *Server) readRole(ctx context.Context, conn *mysqlconn.Conn) error {
	query := "SHOW REPLICA STATUS"
	switch {
	case conn.MariaDB: // where that needs another right
		status, err := show(ctx, conn, "SHOW GLOBAL STATUS LIKE 'Slaves_running'")
		s.Replica = status["slaves_running"] != "0"
		return err
	case conn.Version < 80022:
		query = "SHOW SLAVE STATUS"
	}
	const receiving, applying = 10, 11
	channels, err := conn.Query(ctx, query)
	s.Replica = slices.ContainsFunc(channels, func(c []string) bool { return len(c) > applying && (c[receiving] != "No" || c[applying] != "No") })
	return err
}

func (s *Server) readFiles(ctx context.Context, conn *mysqlconn.Conn) error {
	query := "SHOW BINARY LOG STATUS"
	if conn.MariaDB || conn.Version < 80200 {
		query = "SHOW MASTER STATUS"
	}
	status, err := conn.Query(ctx, query)
	if err != nil || len(status) == 0 { // without a binlog, this only tests the right
		return err
	}
	s.only, s.ignored = status[0][2], status[0][3]
	files, err := conn.Query(ctx, "SHOW BINARY LOGS")
	for _, file := range files {
		size, _ := strconv.ParseInt(file[1], 10, 64)
		s.ends = append(s.ends, Place{file[0], size})
	}
	return err
}

func (s *Server) readHistory(ctx context.Context, conn *mysqlconn.Conn) error {
	oldest := "''"
	if len(s.ends) > 0 {
		oldest = "BINLOG_GTID_POS(" + mysqlconn.Literal(s.ends[0].File) + ", 4)"
	}
	// First, so that no transaction passes unseen from Committing to Executed.
	owned, err := conn.Row(ctx, "SELECT "+either(conn, "@@global.gtid_owned", "''"))
	if err != nil {
		return err
	}
	_ = parseSpans(owner.ReplaceAllString(owned[0], ""), s.Committing.add) // without them, a reader stops where it could wait
	sets, err := conn.Row(ctx, "SELECT "+either(conn, "@@global.gtid_purged, @@global.gtid_executed", oldest+", @@gtid_binlog_pos"))
	if err != nil {
		return err
	}
	later, err := conn.Row(ctx, selectNow+either(conn, ", ''", ", @@gtid_binlog_state"))
	if err != nil {
		return err
	}
	s.Now, err = strconv.ParseInt(later[0], 10, 64)
	return errors.Join(err, parseSpans(sets[0], s.Purged.add), parseSpans(sets[1], s.Executed.add),
		parseSpans(later[1], func(p span) { s.history = append(s.history, p.GTID) }))
}

// Executed returns Server.Executed with a single query.
func Executed(ctx context.Context, conn *mysqlconn.Conn) (set Set, err error) {
	row, err := conn.Row(ctx, "SELECT "+either(conn, "@@global.gtid_executed", "@@gtid_binlog_pos"))
	if err == nil {
		err = parseSpans(row[0], set.add)
	}
	return set, err
}

// Shared returns the part of a set that is in the server's history. A promoted replica of MariaDB reuses the numbers
// of transactions that it never got, but with its own server ID; those do not count.
func (s *Server) Shared(set Set) (shared Set) {
	if !s.mariaDB {
		return set.Intersect(s.Executed)
	}
	for _, p := range set.spans {
		for _, g := range s.history {
			if g.series == p.series && g.server == p.server {
				shared.Add(GTID{g.series, g.server, min(g.number, p.number)})
			}
		}
	}
	return shared
}

// LastOwn returns the newest transaction of a set that began on this server, and a set from which Dump sends it again.
// It looks at one series: the untagged one, or the first domain whose last transaction is the server's.
func (s *Server) LastOwn(set Set) (g GTID, before Set, ok bool) {
	for _, p := range set.spans {
		own := s.id == string(appendUUID(nil, p.uuid)) || p.mariaDB() && s.id == strconv.Itoa(int(p.server))
		if own && (!ok || p.series == g.series) {
			g, ok = p.GTID, true
		}
	}
	return g, s.Executed.before(g), ok
}

// Logs reports whether binlog_do_db and binlog_ignore_db let a database's changes into the binlog.
func (s *Server) Logs(database string) bool {
	listed := func(list string) bool {
		if s.foldsNames {
			list, database = strings.ToLower(list), strings.ToLower(database)
		}
		return strings.Contains(","+list+",", ","+database+",")
	}
	return listed(s.only) || s.only == "" && !listed(s.ignored)
}

// BytesAfter returns the size of the binlog after a place, or 0 if the server has not listed its file.
func (s *Server) BytesAfter(p Place) (size int64) {
	for _, end := range slices.Backward(s.ends) {
		size += end.Offset
		if end.File == p.File {
			return max(size-p.Offset, 0)
		}
	}
	return 0
}
