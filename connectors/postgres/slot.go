package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// failoverVersion is the first that can copy a slot to its standbys.
	failoverVersion = 170000
	// releaseTimeout is how long the server may take to notice that a slot's reader has gone.
	releaseTimeout = 5 * time.Second
	// blockedAfter is how long a command waits before the user learns for whom.
	blockedAfter = 2 * time.Second
	// undefinedObject is a SQLSTATE.
	undefinedObject = "42704"
)

// evict ends the connections of earlier sessions, such as a frozen worker's, which would hold the slot or a
// snapshot for ever. It lists them before it confirms ownership, so a successor's are never among them.
func (s *session) evict(ctx context.Context) error {
	const earlier = `FROM pg_stat_activity WHERE application_name = $1 AND usename = session_user AND pid <> pg_backend_pid()`
	found, err := s.catalog.Row(ctx, "SELECT max(backend_start) "+earlier, s.application)
	if err != nil || found[0] == "" {
		return err
	}
	if err := s.confirmOwnership(ctx); err != nil {
		return err
	}
	_, err = s.catalog.Query(ctx, "SELECT pg_terminate_backend(pid, 5000) "+earlier+" AND backend_start <= $2", s.application, found[0])
	return err
}

// awaitSlot makes sure that an existing slot is free, and that it can be read.
func (s *session) awaitSlot(ctx context.Context) error {
	f := s.server
	if f.slot == nil || s.temporary() {
		return nil
	}
	for slot, end := f.slot, time.Now().Add(releaseTimeout); slot.Reader != ""; {
		if time.Now().After(end) {
			if err := s.confirmOwnership(ctx); err != nil {
				return err
			}
			return fault(slot.Reader+" is reading the replication slot "+s.slot, "stop that reader, or set slot to another name")
		}
		_ = wait.For(ctx, capture.Backoff.First)
		slot = &slotFacts{}
		if err := queryJSON(ctx, s.catalog, slot, slotQuery, s.slot); err != nil {
			return err
		}
	}
	switch {
	case f.slot.Lost:
		return fault("the server has invalidated the replication slot "+s.slot, dropSlot(s.slot)+";")
	case !s.started():
		capture.Warn(s.lead.env, "taking over the existing replication slot %s, as is normal after a rewind or an interrupted first start; "+
			"if another deployment uses that slot, give one of them another with the option slot", s.slot)
	}
	return nil
}

// createSlot creates the session's slot, and returns where it begins. With snapshot, it begins one there.
func (s *session) createSlot(ctx context.Context, snapshot bool) (lsn, error) {
	at, err := s.newSlot(ctx, s.replication, s.slot, s.temporary(), snapshot)
	if err == nil && s.temporary() {
		s.lead.held.hold(s.replication, s.slot)
		_, err = s.command(ctx, "IDENTIFY_SYSTEM") // any command ends the exported snapshot, which must not outlast the session
	}
	return at, err
}

// momentarySlot is createSlot for a slot that ends with a connection. Only a new slot tells the LSN of a snapshot,
// or one after which no transaction commits that is older than a publication.
func (s *session) momentarySlot(ctx context.Context, conn *pg.Conn, snapshot bool) (lsn, error) {
	return s.newSlot(ctx, conn, temporaryPrefix+connectors.NewUID().String(), true, snapshot)
}

func (s *session) newSlot(ctx context.Context, conn *pg.Conn, name string, temporary, snapshot bool) (lsn, error) {
	kind, options := "LOGICAL", "SNAPSHOT 'nothing'"
	if snapshot {
		options = "SNAPSHOT 'export'"
	}
	if temporary {
		kind = "TEMPORARY LOGICAL"
	} else if s.server.Version >= failoverVersion {
		options += ", FAILOVER true"
	}
	var created []string // the name, the LSN and the snapshot
	err := s.awaitLocks(ctx, conn, func() (err error) {
		created, err = conn.Row(ctx, fmt.Sprintf("CREATE_REPLICATION_SLOT %s %s pgoutput (%s)", pg.Ident(name), kind, options))
		return err
	})
	if err != nil {
		return 0, err
	}
	if snapshot {
		err = s.beginSnapshot(ctx, created[2], parseLSN(created[1]))
	}
	return parseLSN(created[1]), err
}

// selectProcesses describes the processes b(pid) that follow it.
const selectProcesses = `SELECT CASE coalesce(b.pid, 0) WHEN 0 THEN 'a prepared transaction (see pg_prepared_xacts)'
	ELSE format('process %s (user %s, application %s)', b.pid, a.usename, quote_literal(a.application_name)) END FROM pg_stat_activity a RIGHT JOIN `

const blockersQuery = selectProcesses + `unnest(pg_blocking_pids($1)) b(pid) USING (pid)`

// listProcesses runs a query that begins with selectProcesses. It is for a message, so it returns "" if that fails.
func listProcesses(ctx context.Context, conn *pg.Conn, query, argument string) string {
	rows, _ := conn.Query(ctx, query, argument)
	return strings.Join(slices.Concat(rows...), ", ")
}

// awaitLocks runs the command that creates a slot, and names the transactions that it waits for. It holds up nobody.
func (s *session) awaitLocks(ctx context.Context, conn *pg.Conn, command func() error) error {
	process, err := conn.Row(ctx, "SELECT pg_backend_pid()") // the handshake's can be a proxy's
	if err != nil {
		return err
	}
	pid, done := process[0], make(chan error)
	go func() { done <- command() }()
	for told := ""; ; {
		select {
		case err := <-done:
			return err
		case <-time.After(blockedAfter):
		}
		if who := listProcesses(ctx, s.catalog, blockersQuery, pid); who != "" && who != told {
			told = who
			for _, m := range s.members {
				m.env.Health().Outage(fmt.Errorf("creating a replication slot waits for the open transaction of %s", who))
			}
		}
	}
}

// copyHeldSlot gives the session a temporary slot at the place of the last session's, if that still exists.
func (s *session) copyHeldSlot(ctx context.Context) error {
	s.slot = fmt.Sprint(s.slotName, "_", s.lead.held.copies.Add(1))
	// The server must wait for the next session, however long the engine takes to open it.
	if err := s.replication.Run(ctx, "SET wal_sender_timeout = '1h'"); err != nil {
		return err
	}
	_, from := s.lead.held.get()
	if from == "" {
		return nil
	}
	_, err := s.command(ctx, "SELECT pg_copy_logical_replication_slot("+pg.Literal(from)+", "+pg.Literal(s.slot)+", true)")
	switch {
	case err == nil:
		s.lead.held.hold(s.replication, s.slot)
	case pg.Code(err) == undefinedObject:
		s.lead.held.release()
		return nil
	}
	return err
}

// command runs a quick command on the replication connection, and returns its row. The end of ctx does not
// interrupt it, since that would close the connection, and with it a temporary slot.
func (s *session) command(ctx context.Context, command string) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), queryTimeout)
	defer cancel()
	return s.replication.Row(ctx, command)
}

// claim implements connectors.ChangefeedPlan.Claim.
func (c *config) claim(ctx context.Context, env connectors.Env) (claim string, err error) {
	err = c.newSource(env, nil).visit(ctx, position{}, func(m *member) error {
		claim = "the replication slot " + m.session.slotName + " of the server " + m.session.history.system
		return nil
	})
	return claim, err
}

// dropRetired drops the slot and the publication that the member had to itself; see separateSlot. The position that
// no longer needs them is committed, since a reader was opened at it.
func (m *member) dropRetired(ctx context.Context) {
	name := m.pos.Retired
	if name == "" {
		return
	}
	drop := dropSlot(name) + " FROM pg_replication_slots WHERE slot_name = " + pg.Literal(name)
	if m.publication == "" {
		drop += "; " + dropPublication(name)
	}
	if err := m.session.catalog.Run(ctx, shortLockTimeout+"; "+drop); err == nil {
		m.pos.Retired = ""
	} else if ctx.Err() == nil {
		capture.Warn(m.env, "its former replication slot may remain, and keep the server's WAL (%v); the next start tries again, or run: %s;", err, drop)
	}
}
