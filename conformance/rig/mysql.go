//go:build unix

package rig

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// The versions that StartMySQL takes: Debian's MariaDB, and conda-forge's MySQL.
const (
	MariaDB = "mariadb"
	MySQL9  = "9.6"
	MySQL8  = "8.4"
)

// MySQLVersions are those that most tests run on.
var MySQLVersions = []string{MariaDB, MySQL9}

// MySQL is a server of MySQL or MariaDB with an empty database test, whose user root needs no password.
// It does not sync, but a kill loses no commit.
type MySQL struct {
	*Process
	Version, Port string
	MariaDB       bool
	Dir           string   // of its data
	Flags         []string // those beyond the rig's own; a change applies from the next start
	// DB takes several statements at once. It keeps no idle connection, so each call has a new session; DB.Conn keeps one.
	DB *sql.DB

	program string
}

// StartMySQL starts a server whose binlog a pipeline can read. Flags such as "--binlog-format=MIXED" override that.
func StartMySQL(t testing.TB, version string, flags ...string) *MySQL {
	t.Helper()
	binlog := []string{"--log-bin=binlog", "--binlog-format=ROW", "--binlog-row-metadata=FULL", "--log-slave-updates"}
	if version != MariaDB {
		binlog = []string{"--binlog-row-metadata=FULL", "--gtid-mode=ON", "--enforce-gtid-consistency=ON"}
	}
	return StartDefaultMySQL(t, version, append(binlog, flags...)...)
}

// StartDefaultMySQL starts a server with its makers' settings for the binlog.
func StartDefaultMySQL(t testing.TB, version string, flags ...string) *MySQL {
	t.Helper()
	db := &MySQL{Version: version, MariaDB: version == MariaDB, Port: FreePort(t), Flags: flags, Dir: filepath.Join(memoryDir(t), "data")}
	if db.MariaDB {
		db.program = install.Need(t, "/usr/sbin/mariadbd")
	} else {
		db.program = filepath.Join(install.Conda(t, "mysql-server="+version), "bin", "mysqld")
	}
	copyDir(t, db.template(t), db.Dir)
	config := mysql.NewConfig()
	config.User, config.Addr, config.DBName, config.MultiStatements, config.Logger = "root", db.Address(), "test", true, &mysql.NopLogger{}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		t.Fatal(err)
	}
	db.DB = sql.OpenDB(connector)
	db.DB.SetMaxIdleConns(0)
	t.Cleanup(func() { _ = db.DB.Close() })
	db.Process = Start(t, filepath.Base(db.program), func() *exec.Cmd {
		own := []string{"--bind-address=127.0.0.1", "--port=" + db.Port, "--server-id=" + db.Port, "--socket=socket", "--pid-file=pid", "--relay-log=relay", "--tmpdir=" + filepath.Dir(db.Dir)}
		return exec.Command(db.program, slices.Concat(db.lightFlags(db.Dir), own, db.Flags)...)
	})
	db.await()
	return db
}

// lightFlags make a server small and quick to start.
func (db *MySQL) lightFlags(dir string) []string {
	flags := []string{"--no-defaults", "--datadir=" + dir, "--innodb-buffer-pool-size=64M", "--innodb-flush-log-at-trx-commit=2", "--sync-binlog=0",
		"--innodb-doublewrite=0", "--innodb-use-native-aio=0", "--performance-schema=OFF"}
	if os.Geteuid() == 0 {
		flags = append(flags, "--user=root")
	}
	if db.MariaDB {
		return append(flags, "--innodb-log-file-size=32M", "--character-set-server=utf8mb4")
	}
	return append(flags, "--mysqlx=OFF", "--innodb-redo-log-capacity=32M", "--innodb-log-writer-threads=OFF")
}

// template returns a data directory that all servers of a version copy, since initializing one takes seconds.
func (db *MySQL) template(t testing.TB) string {
	t.Helper()
	fixed := slices.DeleteFunc(slices.Clone(db.Flags), func(flag string) bool { return !strings.HasPrefix(flag, "--lower-case-table-names") })
	return install.Shared(t, fmt.Sprint("mysql-", db.Version, "-", os.Geteuid(), strings.Join(fixed, "")), func(dir string) {
		flags, create := append(db.lightFlags(dir), fixed...), WriteFile(t, "create.sql", "CREATE DATABASE test CHARACTER SET utf8mb4;\n")
		cmd := exec.Command(db.program, append(flags, "--initialize-insecure", "--init-file="+create)...)
		if db.MariaDB {
			cmd = exec.Command("mariadb-install-db", append(flags, "--auth-root-authentication-method=normal", "--skip-test-db", "--skip-name-resolve", "--extra-file="+create)...)
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("initialize %s: %v\n%s", db.Version, err, out)
		}
		_ = os.Remove(filepath.Join(dir, "auto.cnf")) // has MySQL's UUID
	})
}

// Start starts a server again that has ended, and waits until it has recovered.
func (db *MySQL) Start() {
	db.Process.Start()
	db.await()
}

// Restart crashes the server, and waits until it has recovered.
func (db *MySQL) Restart() {
	db.Kill()
	db.Start()
}

func (db *MySQL) await() {
	Until(db.t, func() error {
		if db.Ended() {
			db.t.Fatal("the server has ended")
		}
		return db.DB.Ping()
	})
}

// Backup stops the server, copies its disk and starts it again. Restore kills it, and starts it on that copy.
func (db *MySQL) Backup() (restore func()) {
	backup := filepath.Join(memoryDir(db.t), "data")
	_ = db.Stop(syscall.SIGTERM)
	copyDir(db.t, db.Dir, backup)
	db.Start()
	return func() {
		db.Kill()
		if err := os.RemoveAll(db.Dir); err != nil {
			db.t.Fatal(err)
		}
		copyDir(db.t, backup, db.Dir)
		db.Start()
	}
}

// StartReplica starts a server with the same flags and more, which replicates by GTID from the binlog's beginning.
func (db *MySQL) StartReplica(t testing.TB, flags ...string) *MySQL {
	t.Helper()
	replica := StartDefaultMySQL(t, db.Version, slices.Concat(db.Flags, flags)...)
	follow := "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = %s, SOURCE_USER = 'root', SOURCE_CONNECT_RETRY = 1, SOURCE_RETRY_COUNT = 1000, SOURCE_AUTO_POSITION = 1"
	if db.MariaDB {
		follow = "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = %s, MASTER_USER = 'root', MASTER_CONNECT_RETRY = 1, MASTER_USE_GTID = slave_pos"
	}
	replica.Must(fmt.Sprintf(follow, db.Port) + "; SET GLOBAL read_only = ON; START REPLICA")
	return replica
}

// CatchUp waits until a replica has all that its primary has now.
func (db *MySQL) CatchUp(primary *MySQL) {
	db.t.Helper()
	position, wait := "SELECT @@global.gtid_executed", "SELECT WAIT_FOR_EXECUTED_GTID_SET('%s', %.0f)"
	if db.MariaDB {
		position, wait = "SELECT @@gtid_binlog_pos", "SELECT MASTER_GTID_WAIT('%s', %.0f)"
	}
	if db.Must(fmt.Sprintf(wait, strings.TrimSpace(primary.Must(position)), testwait.Limit.Seconds())) != "0\n" {
		db.t.Fatalf("the replica does not catch up: %s", db.Must("SHOW REPLICA STATUS"))
	}
}

// Promote makes a replica a primary, with what it has applied so far.
func (db *MySQL) Promote() { db.Must("STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF") }

// Address returns the host and port.
func (db *MySQL) Address() string { return "127.0.0.1:" + db.Port }

// URL returns the address of the database test.
func (db *MySQL) URL() string { return "mysql://root@" + db.Address() + "/test" }

// Query runs statements in a new session. It returns a line for each row that they select, with | between
// the values and nothing for null.
func (db *MySQL) Query(statements string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), testwait.Limit)
	defer cancel()
	rows, err := db.DB.QueryContext(ctx, statements)
	if err != nil {
		return "", err
	}
	defer rows.Close()
	var out []byte
	for more := true; more; more = rows.NextResultSet() {
		columns, _ := rows.Columns() // Err reports it
		values := make([]any, len(columns))
		for i := range values {
			values[i] = new(sql.NullString)
		}
		for rows.Next() {
			if err := rows.Scan(values...); err != nil {
				return "", err
			}
			for _, v := range values {
				out = append(append(out, v.(*sql.NullString).String...), '|')
			}
			out[len(out)-1] = '\n'
		}
	}
	return string(out), rows.Err()
}

// Must is Query for statements that have to succeed.
func (db *MySQL) Must(statements string) string {
	db.t.Helper()
	out, err := db.Query(statements)
	if err != nil {
		db.t.Fatalf("%.500s: %v", statements, err)
	}
	return out
}

func memoryDir(t testing.TB) string {
	dir := testseed.MemoryDir()
	if dir == "" {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func copyDir(t testing.TB, from, to string) {
	t.Helper()
	if out, err := exec.Command("cp", "-Rp", from, to).CombinedOutput(); err != nil {
		t.Fatalf("copy %s: %v\n%s", from, err, out)
	}
}
