//go:build unix

package mysql

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/upgradesteps"
)

// releasedState has a directory for each release, and a README that describes their files.
const releasedState = "../../cli/testdata/state"

var keepState = flag.String("keep-state", "", "RELEASE=PROGRAM: write the release's changefeed.tar.gz and changefeed.positions with that program")

// TestChangefeedOfAReleaseResumes: the release was killed within a transaction. A new server with the same
// history has the rest. A new snapshot would give other results, since its entries would see the last balances.
func TestChangefeedOfAReleaseResumes(t *testing.T) {
	t.Parallel()
	archives, _ := filepath.Glob(releasedState + "/*/changefeed.tar.gz")
	if len(archives) == 0 {
		t.Fatal("no archives")
	}
	for _, archive := range archives {
		t.Run(filepath.Base(filepath.Dir(archive)), func(t *testing.T) {
			r := newReleasedBank(t, filepath.Dir(archive))
			r.execute("tar", "-xzf", archive, "-C", r.dir)
			r.report.must(r.read(filepath.Join(r.dir, "report.sql")))
			for step := range r.history {
				r.apply(step)
			}
			worker := r.run(rig.Program(t), r.server.Address())
			r.report.await("SELECT * FROM report", []string{"1|8111|8002|8011|64888212", "2|422|3|222|846", "3|333|1|3|303", "4|404|1|4|404"}, worker)
			r.stop(worker)
		})
	}
}

// TestKeepState is no test: it writes a release's archive.
func TestKeepState(t *testing.T) {
	name, program, ok := strings.Cut(*keepState, "=")
	if !ok {
		t.Skip("needs -keep-state")
	}
	r := newReleasedBank(t, filepath.Join(releasedState, name))
	const entries = "SELECT SUM(entries) FROM report"
	r.apply(0)
	worker := r.run(program, r.server.Address())
	r.report.await(entries, []string{"4"}, worker)
	r.apply(1)
	r.report.await(entries, []string{"5"}, worker)
	r.execute(program, "config", "set", "topic/changefeed.changelog", "delete.retention.ms=3000000000000", "--brokers", r.brokers) // or the checkpoint expires
	// The stop writes the only checkpoint.
	r.stop(worker)

	worker = r.run(program, r.stallAfter(120<<10)) // after the first chunk of the long transaction, and before its end
	r.apply(2)
	r.report.await(entries, []string{"6"}, worker)
	r.apply(3)
	var positions string
	rig.Until(t, func() error {
		positions = r.positions(program)
		if !strings.Contains(positions, `"begun"`) {
			return fmt.Errorf("the positions are not within a transaction: %s", positions)
		}
		return nil
	})
	worker.Kill()

	dump := r.execute("mariadb-dump", "--no-defaults", "--compact", "--hex-blob", "--host=127.0.0.1", "--port="+r.report.server.Port, "--user=root", "test")
	r.check(os.WriteFile(filepath.Join(r.dir, "report.sql"), []byte(dump), 0o644))
	r.check(os.WriteFile(filepath.Join(r.release, "changefeed.positions"), []byte(positions), 0o644))
	r.execute("tar", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0", "-I", "gzip -9n",
		"-cf", filepath.Join(r.release, "changefeed.tar.gz"), "-C", r.dir, "data", "report.sql")
}

// releasedBank is the database that a release's changefeed.yaml reads.
type releasedBank struct {
	*database
	report       *database // on another server, so that the sink's transactions take no GTIDs of the bank's
	release, dir string    // the release's files, and the worker's
	brokers      string
	history      []string // the paragraphs of changefeed.sql
}

func newReleasedBank(t *testing.T, release string) *releasedBank {
	r := &releasedBank{
		database: &database{t, rig.StartMySQL(t, rig.MariaDB, "--server-id=1"), "test"},
		report:   &database{t, rig.StartDefaultMySQL(t, rig.MariaDB), "test"},
		release:  release, dir: t.TempDir(), brokers: "127.0.0.1:" + rig.FreePort(t),
	}
	r.history = strings.Split(r.read(filepath.Join(release, "changefeed.sql")), "\n\n")
	return r
}

// apply runs a step of the history at a fixed time. A later commit time would reveal another server.
func (r *releasedBank) apply(step int) {
	r.must(fmt.Sprintf("SET timestamp = %d", 1_700_000_000+step), r.history[step])
}

// run starts a worker that reaches the bank at an address. The log records the path of its file, which must not be a developer's.
func (r *releasedBank) run(program, address string) *rig.Process {
	text, err := upgradesteps.Apply(filepath.Base(r.release), r.read(filepath.Join(r.release, "changefeed.yaml")))
	r.check(err)
	pipeline := rig.WriteFile(r.T, "changefeed.yaml", text)
	return rig.Start(r.T, "millrace", func() *exec.Cmd {
		cmd := exec.Command(program, "run", pipeline, "--data", "data", "--listen", r.brokers, "--admin-listen", "none", "--registry-listen", "none",
			"--config", "log.retention.check.interval.ms=86400000") // the release's records are past their retention
		cmd.Dir = r.dir
		cmd.Env = append(os.Environ(), "BANK_URL="+r.urlOf("root", address), "REPORT_URL="+r.report.server.URL())
		return cmd
	})
}

// stallAfter returns the address of a proxy that passes only so many of the bank's bytes on each connection.
func (r *releasedBank) stallAfter(bytes int64) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	r.check(err)
	r.Cleanup(func() { _ = listener.Close() })
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go func() {
				defer client.Close()
				server, err := net.Dial("tcp", r.server.Address())
				if err != nil {
					return
				}
				defer server.Close()
				go func() { _, _ = io.CopyN(client, server, bytes) }()
				_, _ = io.Copy(server, client)
			}()
		}
	}()
	return listener.Addr().String()
}

// positions returns the committed positions of accounts and entries, a line for each.
func (r *releasedBank) positions(program string) string {
	last := map[string][]byte{}
	for _, line := range lines(r.execute(program, "consume", "changefeed.splits", "--brokers", r.brokers, "--format", `%k\t%s\n`)) {
		key, value, _ := strings.Cut(line, "\t")
		if split, ok := strings.CutPrefix(key, "split/"); ok {
			var record struct{ Position []byte }
			r.check(json.Unmarshal([]byte(value), &record))
			source, _, _ := strings.Cut(split, "/")
			last[source] = record.Position
		}
	}
	return fmt.Sprintf("%s\n%s\n", last["accounts"], last["entries"])
}

func (r *releasedBank) read(path string) string {
	text, err := os.ReadFile(path)
	r.check(err)
	return string(text)
}

// execute returns the output of a command that has to succeed.
func (r *releasedBank) execute(program string, args ...string) string {
	r.Helper()
	var said strings.Builder
	cmd := exec.CommandContext(r.Context(), program, args...)
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		r.Fatalf("%v: %v\n%s", cmd, err, &said)
	}
	return string(out)
}
