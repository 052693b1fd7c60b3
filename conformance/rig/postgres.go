//go:build unix

package rig

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// PostgresVersions are those that the tests run on: Debian's and conda-forge's.
var PostgresVersions = []int{15, 18}

// nobody is the user and group that run PostgreSQL when the tests run as root, which it refuses.
const nobody = 65534

// Postgres is a server with logical decoding, whose user postgres needs no password.
type Postgres struct {
	*Process
	Bin, Port string
	Dir       string // of its data
}

// StartPostgres starts a server of one of PostgresVersions, with settings such as "--timezone=UTC".
func StartPostgres(t testing.TB, version int, settings ...string) *Postgres {
	t.Helper()
	db := &Postgres{Bin: fmt.Sprintf("/usr/lib/postgresql/%d/bin", version), Port: FreePort(t)}
	if _, err := os.Stat(filepath.Join(db.Bin, "initdb")); err != nil {
		db.Bin = filepath.Join(install.Conda(t, fmt.Sprint("postgresql=", version)), "bin")
	}
	var err error
	if db.Dir = testseed.MemoryDir(); db.Dir == "" { // another user cannot enter the test's own directory
		db.Dir, err = os.MkdirTemp("/tmp", "millrace-postgres-")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(db.Dir) })
	var as syscall.SysProcAttr
	if os.Geteuid() == 0 {
		as.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
		if err := os.Chown(db.Dir, nobody, nobody); err != nil {
			t.Fatal(err)
		}
	}
	command := func(program string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(db.Bin, program), append(args, "-D", db.Dir)...)
		cmd.Dir, cmd.SysProcAttr = db.Dir, &as
		return cmd
	}
	if out, err := command("initdb", "--no-sync", "--no-locale", "--encoding=UTF8", "--auth=trust", "--username=postgres").CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}
	db.Process = Start(t, "postgres", func() *exec.Cmd {
		return command("postgres", slices.Concat([]string{"-h", "127.0.0.1", "-p", db.Port, "-k", "", "-F", "--wal_level=logical"}, settings)...)
	})
	t.Cleanup(func() { _ = db.Stop(syscall.SIGQUIT) }) // unlike a kill, this ends its children
	db.await()
	return db
}

// Restart crashes the server, and waits until it has recovered.
func (db *Postgres) Restart() {
	_ = db.Stop(syscall.SIGQUIT)
	db.Start()
	db.await()
}

func (db *Postgres) await() {
	Until(db.t, func() error {
		_, err := db.Query("select")
		return err
	})
}

// URL returns the address of the database postgres.
func (db *Postgres) URL() string { return "postgres://postgres@127.0.0.1:" + db.Port + "/postgres" }

// Query runs statements in psql, and returns the rows that they select, one on each line.
func (db *Postgres) Query(sql string) (string, error) {
	cmd := exec.Command(filepath.Join(db.Bin, "psql"), "-XqAt", "-v", "ON_ERROR_STOP=1", db.URL())
	cmd.Stdin = strings.NewReader(sql)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("psql: %w\n%s", err, out)
	}
	return string(out), nil
}

// Must is Query for statements that have to succeed.
func (db *Postgres) Must(sql string) string {
	db.t.Helper()
	out, err := db.Query(sql)
	if err != nil {
		db.t.Fatal(err)
	}
	return out
}
