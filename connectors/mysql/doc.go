// Package mysql is the source mysql: it reads a table of MySQL or MariaDB, and then its changes from the binlog.
// Package mysqlsink has the sink of the same name.
//
// The sources of one server are the members of a changefeed, which is read as package capture describes. The server
// keeps nothing for them, so a crash needs no cleanup and a frozen worker does no harm. See position for how a session
// resumes, and verdict.go for when it must not. For a source of many tables, begin with database.
//
// source.md describes the source for users, and docs/internals/changefeeds.md explains the engine's part. Package
// internal/db/mysqlconn has the connection, and package internal/db/binlog decodes the events.
//
// # Goroutines
//
// Package capture runs one session at a time on a goroutine of its own, which reads the snapshots and the stream. The
// session starts a watcher, which verifies the server again and again (watch.go). During a snapshot, a guard with its
// own connection ends the session if a statement waits for a locked table (snapshotlock.go). The session waits for both
// before it ends.
//
// # Files
//
//   - Planning, checking and describing a source: mysql.go, source.go, check.go, catalog.go, describe.go, retention.go.
//   - Sessions: session.go, member.go, watch.go.
//   - Snapshots and their queries: snapshot*.go, queries.go.
//   - The stream of changes: stream.go, changes.go, rollback.go.
//   - Statements, which the binlog has without rows: statements.go, scanner.go, follow.go, oldrows.go, partitions.go.
//   - Changes that foreign keys cause: route.go, cascade.go.
//   - Positions, and whether they still hold: position.go, verdict.go, continuity.go.
//   - A source of many tables: database.go, copy.go, definition.go, history.go.
//   - Types and values: types.go.
//
// # Terms
//
// A session reads from its members' positions until its first error. A member is one source in a session. A stretch is
// a part of the changefeed, with a chunk of rows for each member. Facts are what the server says of itself and of a
// table. A verdict is the result of comparing the server's history and catalog with a position.
//
// A copy is a source of many tables. It has a member for each table, and a leader, which is a member without a table
// that holds their shared position. A route is the way on which one table's deletes or key updates cascade to the
// tables of a source.
//
// # Tests
//
// The tests here cover positions, also those of a kept archive, and types, partitions and altered tables.
// conformance/mysql tests the source against MariaDB and MySQL, and conformance/database tests the copy of a whole
// database. conformance/binlog tests the connection and the decoding of events.
package mysql
