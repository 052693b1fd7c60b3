// Package postgres is the source postgres: it reads a table's rows, and then its changes through logical
// replication. Package pgsink has the sink of the same name.
//
// The sources of one database are the members of a changefeed, which is read as package capture describes, from one
// replication slot. See position for how a session resumes, and verdict.go for when it must not.
//
// source.md describes the source for users, and docs/internals/changefeeds.md explains the engine's part.
//
// # Goroutines
//
// Package capture runs one session at a time on a goroutine of its own, which reads the snapshots and the stream. The
// session's watcher verifies the server again and again, and only then lets a committed position be confirmed
// (watch.go). Another goroutine sends statuses during the stream. During a snapshot, a guard ends the session if the
// snapshot blocks another client. A command that creates a slot runs on a goroutine too, so that the session can name
// the transactions that it waits for (slot.go). The protector outlives sessions: while no watcher runs, it unpublishes
// the tables whose updates the server would refuse (protector.go).
//
// # Files
//
//   - Planning, checking and describing a source: postgres.go, source.go, check.go, facts.go, describe.go, standby.go.
//   - Sessions: reader.go, session.go, member.go, connect.go, watch.go.
//   - Slots and publications: slot.go, names.go, publication.go, sharedpublication.go, protector.go, cleanup.go.
//   - Snapshots and replays: snapshot*.go, unkeyed.go, replay.go.
//   - The stream of changes: stream.go, wire.go, pgoutput.go, tuples.go.
//   - Positions, and whether they still hold: position.go, origin.go, history.go, verdict.go, continuity.go.
//   - Migrations and partitions: follow.go, catalogcheck.go, partitions.go, maintenance.go, bounds.go.
//   - A source of many tables: database.go, catalog.go, definition.go, copied.go, sharedposition.go.
//   - Types and values: types.go, value.go, list.go, padding.go.
//
// # Terms
//
// A session reads from its members' positions until its first error. A member is one source in a session. A stretch is
// a part of the changefeed, with a chunk of rows for each member. Facts are what the catalog says about a source. An
// origin identifies what a position refers to, and a verdict is the result of comparing the facts with the origin.
//
// # Tests
//
// The tests here cover positions, names, values and the protocol. conformance/postgres tests the source against real
// servers, and conformance/database tests the copy of a whole database.
package postgres
