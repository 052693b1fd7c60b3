//go:build unix

package postgres

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// guide is the pipeline of docs/guide/databases.md. Its target is on another server, which is never set back.
type guide struct {
	*database
	target *database
	dir    string
}

// The events that the page cannot show as SQL, by their cell in its table. Each begins and ends with the pipeline stopped.
var guideEvents = map[string]func(*guide){
	"The server fails over":      func(g *guide) { g.setServerBack(true) },
	"The server is restored":     func(g *guide) { g.setServerBack(false) },
	"Millrace's log is restored": (*guide).setLogBack,
}

const plainRun = "millrace run shop.yaml --data shop.data"

// TestTheGuideToOutsideChanges takes one pipeline through each event, message and remedy of the page's table.
func TestTheGuideToOutsideChanges(t *testing.T) {
	page, err := os.ReadFile("../../docs/guide/databases.md")
	if err != nil {
		t.Fatal(err)
	}
	_, changes, _ := strings.Cut(string(page), "\n## When a database has changed\n")
	setup, section, _ := strings.Cut(changes, "\n### Events and remedies\n")
	section, _, _ = strings.Cut(section, "\n### ")
	rows := tableRows(section)
	if len(rows) < 9 {
		t.Fatalf("the page has only %d events", len(rows))
	}
	if example := plainRun + " " + lastCode(rows[0][2]); block(section, "sh") != example {
		t.Errorf("the page's example is not %q", example)
	}
	t.Parallel()
	db, target := startDatabase(t, slices.Max(rig.PostgresVersions)), startDatabase(t, slices.Min(rig.PostgresVersions))
	g := &guide{db, target, filepath.Dir(rig.WriteFile(t, "shop.yaml", block(setup, "yaml")))}
	db.must(block(setup, "sql"), "insert into orders (status, total) select 'paid', generate_series(1, 100)")
	g.follow(plainRun)
	for _, row := range rows {
		event, message := row[0], row[1]
		t.Log(event)
		switch sql := lastCode(event); {
		case sql == "":
			guideEvents[event](g)
		case strings.Contains(sql, "orders_copy"):
			target.must(sql)
		default:
			db.must(sql)
		}
		g.write()
		g.expectMessage(lastCode(message), strings.HasPrefix(message, "Only a warning"))
		g.remedy(row[2])
	}
	if out := g.follow(plainRun); strings.Contains(out, "--rebuild-state") {
		t.Errorf("a verdict has outlasted its remedy:\n%s", out)
	}
}

// block returns the first block of code in a language, or "".
func block(text, language string) string {
	_, text, _ = strings.Cut(text, "```"+language+"\n")
	text, _, _ = strings.Cut(text, "\n```")
	return text
}

// tableRows returns the cells of the first table, without its head.
func tableRows(text string) (rows [][]string) {
	_, text, _ = strings.Cut(text, "---|\n")
	text, _, _ = strings.Cut(text, "\n\n")
	for line := range strings.Lines(text) {
		rows = append(rows, strings.Split(strings.Trim(line, "| \n"), " | "))
	}
	return rows
}

// codes returns the spans of code in a cell.
func codes(cell string) (spans []string) {
	for _, m := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(cell, -1) {
		spans = append(spans, m[1])
	}
	return spans
}

// lastCode returns the last span of code in a cell, or "".
func lastCode(cell string) string {
	spans := codes(cell)
	if len(spans) == 0 {
		return ""
	}
	return spans[len(spans)-1]
}

// remedy follows a cell whose last span of code holds flags of millrace run. Earlier spans are SQL.
func (g *guide) remedy(cell string) {
	g.t.Helper()
	spans := codes(cell)
	for _, sql := range spans[:len(spans)-1] {
		g.must(sql)
	}
	g.follow(plainRun + " " + lastCode(cell))
}

// shell starts a command line of millrace run.
func (g *guide) shell(command string) *rig.Process {
	command = strings.Replace(command, "millrace run", `exec "$0" run --listen none --admin-listen none`, 1)
	return rig.Start(g.t, "millrace", func() *exec.Cmd {
		cmd := exec.Command("sh", "-ec", command, rig.Program(g.t))
		cmd.Dir = g.dir
		cmd.Env = append(os.Environ(), "PG_URL="+g.urlOf("postgres"), "COPY_URL="+g.target.urlOf("postgres"))
		return cmd
	})
}

func (g *guide) write() {
	g.must("delete from orders where id = (select min(id) from orders); insert into orders (status, total) values ('open', random() * 10000)")
}

func (g *guide) awaitCopy(worker *rig.Process) {
	g.t.Helper()
	const digest = "select md5(string_agg(concat_ws(' ', id, status, total::numeric(12,2)), ',' order by id)) from "
	g.target.await("select ("+digest+"orders_copy) = '"+g.must(digest + "orders")[0]+"'", worker)
}

func (g *guide) stop(worker *rig.Process) {
	g.t.Helper()
	stopCleanly(g.t, worker)
	g.await(slotsIdle)
}

// follow runs a command until the copy is right and has followed a change. It returns the output.
func (g *guide) follow(command string) string {
	g.t.Helper()
	worker := g.shell(command)
	g.await("select count(*) = 1 from pg_stat_replication where state = 'streaming'", worker)
	g.write()
	g.awaitCopy(worker)
	g.stop(worker)
	return worker.Output()
}

func (g *guide) expectMessage(message string, continues bool) {
	g.t.Helper()
	if message == "" {
		g.t.Fatal("the page shows no message")
	}
	worker := g.shell(plainRun)
	if continues {
		g.awaitCopy(worker)
		g.stop(worker)
	} else if worker.Wait() == nil {
		g.t.Fatal("the run has not failed")
	}
	if !regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(message), "…", ".*")).MatchString(worker.Output()) {
		g.t.Errorf("the page shows\n%s\nbut the run says\n%s", message, worker.Output())
	}
}

// setServerBack loses a commit that the pipeline has read, and lets the server's log grow beyond it.
func (g *guide) setServerBack(promote bool) {
	_ = g.server.Stop(syscall.SIGINT)
	restore := backUp(g.t, g.server.Dir)
	g.server.Restart()
	g.follow(plainRun)
	read := g.must("select pg_current_wal_lsn()")[0]
	_ = g.server.Stop(syscall.SIGQUIT)
	if restore(); promote {
		if err := os.WriteFile(filepath.Join(g.server.Dir, "standby.signal"), nil, 0o644); err != nil {
			g.t.Fatal(err)
		}
	}
	if g.server.Restart(); promote {
		g.must("select pg_promote()")
	}
	for slices.Contains(g.must(fmt.Sprintf("select pg_current_wal_flush_lsn() > '%s'", read)), "f") {
		g.must("select pg_logical_emit_message(true, 'noise', repeat('x', 100000))")
	}
}

func (g *guide) setLogBack() {
	restore := backUp(g.t, filepath.Join(g.dir, "shop.data"))
	read, worker := g.must("select pg_current_wal_lsn()")[0], g.shell(plainRun)
	g.write()
	g.awaitCopy(worker)
	g.await("select confirmed_flush_lsn > '"+read+"'"+ownSlots, worker)
	g.stop(worker)
	restore()
}
