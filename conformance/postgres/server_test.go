//go:build unix

package postgres

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
)

// TestServer holds the tests that disturb a whole server, one after the other.
func TestServer(t *testing.T) {
	onEachVersion(t, func(t *testing.T, db *database) {
		for _, test := range []func(*testing.T, *database){namesOpenTransactions, usesTLS, noticesAnInvalidatedSlot, noticesLostCommits, checksTheServer} {
			test(t, db.another(t))
		}
	}, "--max_replication_slots=4", "--wal_keep_size=0")
}

func namesOpenTransactions(t *testing.T, db *database) {
	db.must(createPlain)
	open := db.session()
	if err := open.Exec(t.Context(), "begin; insert into t values (1, 1)").Close(); err != nil {
		t.Fatal(err)
	}
	p := db.tap("", plainTable)
	p.until(p.Says(fmt.Sprintf("waits for the open transaction of process %d (user postgres", open.PID())))
	if err := open.Exec(t.Context(), "commit").Close(); err != nil {
		t.Fatal(err)
	}
	p.expect("snapshot 1|1")
	p.stop()
}

func usesTLS(t *testing.T, db *database) {
	db.must(createPlain)
	// Package httptest has a certificate for 127.0.0.1.
	web := httptest.NewTLSServer(nil)
	web.Close()
	key, err := x509.MarshalPKCS8PrivateKey(web.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	cert := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}))
	trusting := fmt.Sprintf("tls: {ca: %q}", rig.WriteFile(t, "ca.pem", cert))
	expectFault(t, db.tap(trusting, plainTable).check(), "does not offer TLS")
	for name, text := range map[string]string{"server.crt": cert, "server.key": string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))} {
		path := filepath.Join(db.server.Dir, name) // the server must own its key
		db.must("copy (select string_to_table('" + text + "', E'\\n')) to '" + path + "'")
		if err := os.Chmod(path, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	db.must("alter system set ssl = on")
	db.server.Restart()
	expectFault(t, db.tap("tls: {server_name: other.test}", plainTable).check(), "tls.ca")
	p := db.tap(trusting, plainTable)
	p.expect()
	db.must("insert into t select i, 0 from generate_series(1, 9000) i")
	p.until(func() bool { return len(p.Events) == 9000 })
	db.await("select ssl from pg_stat_ssl join pg_stat_replication using (pid)")
	p.stop()
}

// backUp copies a directory, and returns a function that puts the copy in its place.
func backUp(t *testing.T, dir string) (restore func()) {
	backup := filepath.Join(t.TempDir(), "backup")
	replace := func(from, to string) {
		if err := os.RemoveAll(to); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	replace(dir, backup)
	return func() { replace(backup, dir) }
}

// noticesLostCommits restores a copy of the server, first as it is and then on a new timeline, as after a failover.
func noticesLostCommits(t *testing.T, db *database) {
	db.must(createPlain)
	p := db.tap("", plainTable)
	p.expect()
	early, server := p.Pos, db.server
	_ = server.Stop(syscall.SIGINT) // a clean shutdown must not wait for the source
	p.until(p.Says("outage"))
	if err := p.check(); !errors.Is(err, connectors.ErrTransient) || strings.Contains(err.Error(), "postgres://") {
		t.Errorf("a check during the outage gives %v", err)
	}
	restore := backUp(t, server.Dir)
	server.Restart()
	db.must("insert into t select i, 0 from generate_series(1, 3000) i")
	p.until(func() bool { return len(p.Events) == 3000 })
	p.interrupt()

	_ = server.Stop(syscall.SIGQUIT)
	restore()
	server.Restart()
	p.expectGap("it has lost commits")
	p.interrupt()

	if err := os.WriteFile(filepath.Join(server.Dir, "standby.signal"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	server.Restart()
	expectFault(t, p.check(), "the server is a standby")
	db.must("select pg_promote()", "create table noise as select generate_series(1, 50000)", "insert into t values (0, 0)")
	p.expectGap("it has lost commits")
	p.Pos, p.Events = early, nil
	p.expect("insert 0|0")
	p.stop()
}

func noticesAnInvalidatedSlot(t *testing.T, db *database) {
	db.must(createPlain)
	p := db.tap("", plainTable)
	p.expect()
	p.interrupt()
	db.must("alter system set max_slot_wal_keep_size = 0", "select pg_reload_conf()")
	for db.must("select wal_status from pg_replication_slots where slot_name = '" + db.slot() + "'")[0] != "lost" {
		db.must("insert into t select count(*), 0 from t", "select pg_switch_wal()", "checkpoint")
	}
	p.expectGap("has invalidated")
	expectFault(t, p.check(), "has invalidated")
	expectFault(t, db.tap("", plainTable).readUntil(func() bool { return false }), "pg_drop_replication_slot")
	db.must("alter system reset max_slot_wal_keep_size", "select pg_reload_conf()")
	p.edit("slot: "+db.slot(), plainTable)
	p.rebuild()
	db.must("insert into t values (-1, 0)")
	p.catchUp()
	sameRows(t, replay(t, p.Events), db.must("table t"))
}

func checksTheServer(t *testing.T, db *database) {
	db.must(createPlain)
	expectFault(t, db.tap("", plainTable).check(), "all 4 replication slots")
	db.user = "nobody:hunter2"
	err := db.tap("", plainTable).check()
	if expectFault(t, err, "check the user"); strings.Contains(err.Error(), "hunter2") {
		t.Errorf("the password is shown: %v", err)
	}
}

func TestTheWALLevelIsChecked(t *testing.T) {
	onEachVersion(t, func(t *testing.T, db *database) {
		db.must(createPlain)
		expectFault(t, db.tap("", plainTable).check(), "ALTER SYSTEM SET wal_level = logical")
	}, "--wal_level=replica")
}
