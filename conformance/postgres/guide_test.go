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

// guide is the pipeline of docs/guide/outside-changes.md. Its target is on another server, which is never set back.
type guide struct {
	*database
	target *database
	dir    string
}

// The events that the page cannot show as SQL, by heading. Each begins and ends with the pipeline stopped.
var guideEvents = map[string]func(*guide){
	"The server fails over":      func(g *guide) { g.setServerBack(true) },
	"The server is restored":     func(g *guide) { g.setServerBack(false) },
	"Millrace's log is restored": (*guide).setLogBack,
}

const plainRun = "millrace run shop.yaml --data shop.data"

// TestTheGuideToOutsideChanges takes one pipeline through each section's event, message and remedy.
func TestTheGuideToOutsideChanges(t *testing.T) {
	page, err := os.ReadFile("../../docs/guide/outside-changes.md")
	if err != nil {
		t.Fatal(err)
	}
	sections := strings.Split(string(page), "\n### ")
	t.Parallel()
	db, target := startDatabase(t, slices.Max(rig.PostgresVersions)), startDatabase(t, slices.Min(rig.PostgresVersions))
	g := &guide{db, target, filepath.Dir(rig.WriteFile(t, "shop.yaml", block(sections[0], "yaml")))}
	db.must(block(sections[0], "sql"), "insert into orders (status, total) select 'paid', generate_series(1, 100)")
	g.follow(plainRun)
	for _, section := range sections[1:] {
		heading, _, _ := strings.Cut(section, "\n")
		if block(section, "text") == "" {
			continue
		}
		t.Log(heading)
		switch sql := block(section, "sql"); {
		case sql == "":
			guideEvents[heading](g)
		case strings.Contains(sql, "orders_copy"):
			target.must(sql)
		default:
			db.must(sql)
		}
		g.write()
		g.expectMessage(block(section, "text"), strings.Contains(section, "The pipeline continues."))
		g.follow(block(section, "sh"))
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

// shell runs commands, of which the last is millrace run.
func (g *guide) shell(commands string) *rig.Process {
	commands = strings.Replace(commands, "millrace run", `exec "$0" run --listen none --admin-listen none`, 1)
	return rig.Start(g.t, "millrace", func() *exec.Cmd {
		cmd := exec.Command("sh", "-ec", commands, rig.Program(g.t))
		cmd.Dir = g.dir
		cmd.Env = append(os.Environ(), "PG_URL="+g.urlOf("postgres"), "COPY_URL="+g.target.urlOf("postgres"), "PATH="+g.server.Bin+":"+os.Getenv("PATH"))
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

// follow runs commands until the copy is right and has followed a change. It returns their output.
func (g *guide) follow(commands string) string {
	g.t.Helper()
	worker := g.shell(commands)
	g.await("select count(*) = 1 from pg_stat_replication where state = 'streaming'", worker)
	g.write()
	g.awaitCopy(worker)
	g.stop(worker)
	return worker.Output()
}

func (g *guide) expectMessage(message string, continues bool) {
	g.t.Helper()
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
