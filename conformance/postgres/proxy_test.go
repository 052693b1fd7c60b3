//go:build unix

package postgres

import (
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

// Behind Neon's proxy, times failed in a database with a zone, and a snapshot ended the run or blocked migrations.
func readsThroughAProxy(t *testing.T, db *database) {
	db.startProxy()
	blocksNobody(t, db)
	db.must("create table times (at timestamptz); insert into times values ('2026-03-04 10:00Z')")
	p := db.tap("table: times, slot: times_"+db.name, "schema: {at: timestamp}")
	p.catchUp()
	db.must("insert into times select * from times")
	p.catchUp()
	if events := strings.Join(p.Events, " "); strings.Count(events, "10:00:00Z") != 2 {
		t.Errorf("got %s", events)
	}
}

// startProxy leads all later connections through a proxy that drops the zone and the date style at startup,
// and tells clients process IDs of its own.
func (db *database) startProxy() { db.listen(relay) }

// listen leads all later connections through a function that gets the server's address.
func (db *database) listen(relay func(client net.Conn, address string)) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		db.t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			running.Go(func() { relay(client, "127.0.0.1:"+db.server.Port) })
		}
	})
	db.t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	_, db.proxy, _ = net.SplitHostPort(listener.Addr().String())
}

func relay(client net.Conn, address string) {
	const idMask = 1 << 31 // which takes an ID beyond PostgreSQL's integer
	defer client.Close()
	backend := pgproto3.NewBackend(client, client)
	first, err := backend.ReceiveStartupMessage()
	switch m := first.(type) {
	case *pgproto3.SSLRequest:
		_, _ = client.Write([]byte("N")) // the client connects again
		return
	case *pgproto3.CancelRequest:
		m.ProcessID ^= idMask
	case *pgproto3.StartupMessage:
		delete(m.Parameters, "timezone")
		delete(m.Parameters, "datestyle")
	}
	if err != nil {
		return
	}
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	defer client.Close()
	startup, _ := first.Encode(nil)
	_, _ = server.Write(startup)
	sending.Go(func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	})
	for head := make([]byte, 5); head[0] != 'K'; { // BackendKeyData
		if _, err := io.ReadFull(server, head); err != nil {
			return
		}
		body := make([]byte, binary.BigEndian.Uint32(head[1:])-4)
		if _, err := io.ReadFull(server, body); err != nil {
			return
		}
		if head[0] == 'K' {
			binary.BigEndian.PutUint32(body, binary.BigEndian.Uint32(body)^idMask)
		}
		_, _ = client.Write(append(head, body...))
	}
	_, _ = io.Copy(client, server)
}
