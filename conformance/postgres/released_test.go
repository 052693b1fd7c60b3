//go:build unix

package postgres

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// releasedState has a directory for each release, and a README that describes their files.
const releasedState = "../../cli/testdata/state"

var keepState = flag.String("keep-state", "", "RELEASE=PROGRAM,PROGRAM: write that release's slots.tar.gz; the first program begins the run, and the second is killed")

// releasedPipeline is that of the archives. Release a2684968 gave each source a slot, and kept the spaces of char(n).
const releasedPipeline = `pipeline: shop
sources:
  orders:
    postgres: {url: "${PG_URL}", table: orders, changes: inserts, publication: every_change}
    schema: {id: int64, code: string}
  products:
    postgres: {url: "${PG_URL}", table: products}
    schema: {code: string, price: int64}
    table: {key: code}
  labels:
    postgres: {url: "${PG_URL}", table: labels}
    schema: {code: string, n: int64}
    table: {key: code}
operators:
  sold: {from: orders, aggregate: {by: [code], compute: {n: count()}}}
  priced: {from: {left: orders, right: products}, join: {on: code, lookup: true}}
sinks:
  sold: {from: sold, postgres: {url: "${PG_URL}", table: sold, create: true}}
  priced: {from: priced, postgres: {url: "${PG_URL}", table: priced, create: true}}
  labels: {from: labels, postgres: {url: "${PG_URL}", table: labels_copy, create: true}}
`

// The history of the archives' database. An order with an odd ID is of the product a, and any other of bb.
const (
	releasedTables = `create table orders (id int primary key, code char(4), note text); create publication every_change for table orders;
		create table products (code char(4) primary key, price int); insert into products values ('a', 1), ('bb', 2);
		create table labels (code char(4) primary key, n int); insert into labels values ('x', 1), ('y', 2), ('z', 3);
		create function place(first int, last int, note text) returns void language sql as
		$$insert into orders select i, case i % 2 when 1 then 'a' else 'bb' end, note from generate_series(first, last) i$$;
		select place(1, 10, '')`
	// The release has read all of this, and the orders so far are gone.
	releasedChanges = `delete from orders; select place(11, 20, ''); update labels set n = 10 where code = 'x'`
	// The release has read the updates and some of the later inserts.
	releasedTransaction = `select place(21, 100, ''); update orders set note = 'paid'; select place(101, 4900, ''); select place(4901, 5000, '` + stallMark + `')`
	stallMark           = "stall here"
)

// releasedShop is the server of an archive, and the data directory of its pipeline.
type releasedShop struct {
	*database
	dir string // of the archive's contents
}

func newReleasedShop(t *testing.T) releasedShop {
	server := rig.StartPostgres(t, 15, "--wal_recycle=off")
	return releasedShop{&database{t: t, server: server, version: 15, name: "postgres", user: "postgres"}, t.TempDir()}
}

// onReleasedShops runs a test on each archive, once its orders have been deleted and its other tables have changed.
func onReleasedShops(t *testing.T, test func(*testing.T, releasedShop)) {
	t.Parallel()
	archives, _ := filepath.Glob(releasedState + "/*/slots.tar.gz")
	if len(archives) == 0 {
		t.Fatal("no archives")
	}
	for _, archive := range archives {
		t.Run(filepath.Base(filepath.Dir(archive)), func(t *testing.T) {
			s := newReleasedShop(t)
			_ = s.server.Stop(syscall.SIGQUIT)
			s.execute("tar", "-xzf", archive, "-C", s.dir)
			s.execute("find", s.server.Dir, "-mindepth", "1", "-delete")
			s.execute("chown", "-R", "--reference", s.server.Dir, filepath.Join(s.dir, "server"))
			s.execute("cp", "-aT", filepath.Join(s.dir, "server"), s.server.Dir)
			s.server.Restart()
			s.must("delete from orders", "select place(5001, 5010, '')", "update labels set n = 20 where code = 'y'", "delete from labels where code = 'z'")
			test(t, s)
		})
	}
}

// withSlots returns the pipeline after the upgrade step that names the slots of these sources.
func withSlots(sources ...string) string {
	text := releasedPipeline
	for _, name := range sources {
		text = strings.Replace(text, "table: "+name, "slot: millrace_shop_"+name+", table: "+name, 1)
	}
	return text
}

func TestReleasedSourcesKeepTheirSlots(t *testing.T) {
	onReleasedShops(t, func(t *testing.T, s releasedShop) {
		refused := s.start(releasedPipeline)
		for _, source := range []string{"orders", "products", "labels"} {
			expectEnd(t, refused, "set slot: millrace_shop_"+source)
		}
		edited := withSlots("orders", "products", "labels")
		worker := s.start(edited)
		s.expectOrders(5010, worker)
		s.await(equal("table labels_copy", "values ('x   ', 10), ('y   ', 20)"), worker)
		s.expectSlots("labels orders products", worker)
		stopCleanly(t, worker)

		s.must("select place(5011, 5020, '')")
		worker = s.start(edited, "--rebuild-state", "labels")
		s.expectOrders(5020, worker)
		s.expectTrimmedLabels(worker)
		s.expectSlots("labels orders products", worker)
		stopCleanly(t, worker)

		s.await(slotsIdle)
		if err := s.run("cleanup", "--yes", rig.WriteFile(t, "shop.yaml", edited)).Wait(); err != nil {
			t.Fatal(err)
		}
		s.await(equal("select pubname from pg_publication union all select slot_name from pg_replication_slots", "values ('every_change')"))
	})
}

// A table that is read again needs no edit. It moves to the changefeed's slot, and must not leave its own behind.
func TestReleasedTableLeavesItsSlot(t *testing.T) {
	onReleasedShops(t, func(t *testing.T, s releasedShop) {
		worker := s.start(withSlots("orders", "products"), "--rebuild-state", "labels")
		s.expectOrders(5010, worker)
		s.expectTrimmedLabels(worker)
		s.expectSlots("[0-9a-f]{8} orders products", worker)
		s.await("select count(*) = 0 from pg_publication where pubname = 'millrace_shop_labels'", worker)
		stopCleanly(t, worker)
	})
}

func (s releasedShop) start(pipeline string, flags ...string) *rig.Process {
	keepOldRecords := []string{"--config", "log.retention.check.interval.ms=86400000"}
	return s.runAlone(rig.WriteFile(s.t, "shop.yaml", pipeline), append(append(flags, keepOldRecords...), "--data", filepath.Join(s.dir, "data"))...)
}

// expectOrders waits until the results have each order up to an ID once, under the key with which their state began.
func (s releasedShop) expectOrders(last int, worker *rig.Process) {
	s.t.Helper()
	s.await(equal("select id, price from priced", fmt.Sprintf("select i, 2 - i %% 2 from generate_series(1, %d) i", last)), worker)
	s.await(equal("table sold", fmt.Sprintf("values ('a   ', %d), ('bb  ', %[1]d)", last/2)), worker)
}

func (s releasedShop) expectTrimmedLabels(worker *rig.Process) {
	s.t.Helper()
	s.await(equal("table labels_copy", "values ('x', 10), ('y', 20)"), worker)
	s.must("update labels set n = 11 where code = 'x'", "delete from labels where code = 'y'")
	s.await(equal("table labels_copy", "values ('x', 11)"), worker)
}

// expectSlots waits until the ends of the slots' names match a pattern, and all slots have released the WAL so far.
func (s releasedShop) expectSlots(pattern string, worker *rig.Process) {
	s.t.Helper()
	end := s.must("select pg_current_wal_lsn()")[0]
	s.await("select string_agg(split_part(slot_name, '_', 3), ' ' order by slot_name) ~ '^"+pattern+"$' and min(confirmed_flush_lsn) >= '"+end+"' from pg_replication_slots", worker)
}

// TestKeepState is no test: it writes a release's archive.
func TestKeepState(t *testing.T) {
	release, programs, _ := strings.Cut(*keepState, "=")
	first, last, ok := strings.Cut(programs, ",")
	if !ok {
		t.Skip("needs -keep-state")
	}
	s := newReleasedShop(t)
	// The templates, and the WAL that has created them, would be most of the archive.
	s.must("update pg_database set datistemplate = false", "drop database template0", "drop database template1", "select pg_switch_wal()", "checkpoint", releasedTables)
	s.startStallingProxy()
	start := func(program string) *rig.Process {
		return s.runProgram(program, "run", rig.WriteFile(t, "shop.yaml", releasedPipeline), "--listen", "none", "--admin-listen", "none", "--data", filepath.Join(s.dir, "data"))
	}
	worker := start(first)
	s.expectOrders(10, worker)
	s.await("select count(*) = 3 from labels_copy", worker)
	stopCleanly(t, worker)
	worker = start(last)
	s.must(releasedChanges)
	s.expectOrders(20, worker)
	s.await("select max(n) = 10 from labels_copy", worker)
	s.must(releasedTransaction)
	s.await("select max(id) between 101 and 4900 from priced", worker)
	worker.Kill()
	s.await(slotsIdle)
	if err := s.server.Stop(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	s.execute("cp", "-aT", s.server.Dir, filepath.Join(s.dir, "server"))
	s.execute("tar", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0", "--exclude=postmaster.opts", "-I", "gzip -9n",
		"-cf", filepath.Join(releasedState, release, "slots.tar.gz"), "-C", s.dir, "data", "server")
}

// startStallingProxy leads all later connections through a proxy that passes on nothing once the server has sent stallMark.
func (db *database) startStallingProxy() {
	db.listen(func(client net.Conn, address string) {
		defer client.Close()
		server, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		var sending sync.WaitGroup
		defer sending.Wait()
		sending.Go(func() {
			_, _ = io.Copy(server, client)
			_ = server.Close()
		})
		for buf := make([]byte, 4096); ; {
			n, err := server.Read(buf)
			if err != nil {
				_ = client.Close()
			}
			if err != nil || bytes.Contains(buf[:n], []byte(stallMark)) {
				return
			}
			_, _ = client.Write(buf[:n])
		}
	})
}

func (s releasedShop) execute(program string, args ...string) {
	s.t.Helper()
	if out, err := exec.CommandContext(s.t.Context(), program, args...).CombinedOutput(); err != nil {
		s.t.Fatalf("%s: %v\n%s", program, err, out)
	}
}
