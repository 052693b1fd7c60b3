//go:build unix

package debezium

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/install"
)

// nobody is the user and group that run PostgreSQL when the tests run as root, which it refuses.
const nobody = 65534

// postgres is a server on loopback, in the pipeline's time zone.
type postgres struct{ bin, port string }

func startPostgres(t *testing.T) *postgres {
	t.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // Debian keeps it off the PATH
	if len(found) == 0 {
		found = []string{install.Need(t, "initdb")}
	}
	db := &postgres{bin: filepath.Dir(found[len(found)-1]), port: freePort(t)}
	dir, err := os.MkdirTemp("/tmp", "millrace-postgres-") // another user cannot enter the test's own directory
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	var as syscall.SysProcAttr
	if os.Geteuid() == 0 {
		as.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
		if err := os.Chown(dir, nobody, nobody); err != nil {
			t.Fatal(err)
		}
	}
	command := func(program string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(db.bin, program), append(args, "-D", dir)...)
		cmd.Dir, cmd.SysProcAttr = dir, &as
		return cmd
	}
	if out, err := command("initdb", "--no-sync", "--no-locale", "--encoding=UTF8", "--auth=trust", "--username=postgres").CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}
	start(t, "postgres", command("postgres", "-h", "127.0.0.1", "-p", db.port, "-k", "", "-F",
		"--wal_level=logical", "--timezone=America/New_York"), syscall.SIGQUIT)
	until(t, func() error {
		_, err := db.query("select")
		return err
	})
	return db
}

// query runs statements and returns the rows that they select, one on each line.
func (db *postgres) query(sql string) (string, error) {
	cmd := exec.Command(filepath.Join(db.bin, "psql"), "-XqAt", "-v", "ON_ERROR_STOP=1", "-h", "127.0.0.1", "-p", db.port, "-U", "postgres", "postgres")
	cmd.Stdin = strings.NewReader(sql)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("psql: %w\n%s", err, out)
	}
	return string(out), nil
}

// compare returns an error unless rows, objects in JSON, are those of a view.
func (db *postgres) compare(view string, rows []string) error {
	differences, err := db.query(fmt.Sprintf(`
		with got as (select * from json_populate_recordset(null::%[1]s, $rows$[%[2]s]$rows$))
		select 'missing: ' || left(r::text, 300) from (table %[1]s except all table got) r union all
		select 'surplus: ' || left(r::text, 300) from (table got except all table %[1]s) r`, view, strings.Join(rows, ",")))
	if differences != "" {
		return fmt.Errorf("the pipeline's rows differ from %s:\n%s", view, differences)
	}
	return err
}
