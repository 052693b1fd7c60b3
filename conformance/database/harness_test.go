//go:build unix

package database

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

var waitLimit = flag.Duration("database.wait", testwait.Limit, "how long a test waits for the copy; a shorter time shows a fault sooner")

func TestMain(m *testing.M) { rig.Main(m) }

// copying is a pipeline between two servers of its own, which copies all tables into the target's schema shop.
type copying struct {
	*testing.T
	source, target *server
	file           string       // the pipeline's text; an edit applies from the next command
	data           string       // the directory of --data
	worker         *rig.Process // of the latest start
}

// newCopy starts the servers, but no worker. Without a kind of target, the test puts its own sink into the file.
func newCopy(t *testing.T, from, to string) *copying {
	t.Helper()
	c := &copying{T: t, source: startServer(t, from), data: t.TempDir()}
	c.file = fmt.Sprintf("pipeline: reports\nsources:\n  shop:\n    %s:\n      url: ${SHOP_URL}\n      tables: \"*\"\nsinks:\n", c.source.connector)
	if to != "" {
		c.target = startServer(t, to)
		c.target.schema = "shop"
		c.file += fmt.Sprintf("  copy:\n    from: shop\n    %s:\n      url: ${REPORTS_URL}\n      tables: \"shop.{table}\"\n", c.target.connector)
	}
	return c
}

// eachCopy runs a subtest for each pair of kinds, such as "mariadb-postgres".
func eachCopy(t *testing.T, test func(*copying), pairs ...string) {
	for _, pair := range pairs {
		t.Run(pair, func(t *testing.T) {
			t.Parallel()
			from, to, _ := strings.Cut(pair, "-")
			test(newCopy(t, from, to))
		})
	}
}

// edit replaces a text in the file.
func (c *copying) edit(old, with string) {
	c.Helper()
	if !strings.Contains(c.file, old) {
		c.Fatalf("the file lacks %q:\n%s", old, c.file)
	}
	c.file = strings.Replace(c.file, old, with, 1)
}

// sourceOption and sinkOption add a line such as "drops: apply".
func (c *copying) sourceOption(line string) { c.edit("${SHOP_URL}\n", "${SHOP_URL}\n      "+line+"\n") }
func (c *copying) sinkOption(line string) {
	c.edit("${REPORTS_URL}\n", "${REPORTS_URL}\n      "+line+"\n")
}

// command starts a command such as "lint --connect" on the file.
func (c *copying) command(command string, flags ...string) *rig.Process {
	c.Helper()
	args := slices.Concat(strings.Fields(command), []string{rig.WriteFile(c.T, "pipeline.yaml", c.file)}, flags)
	env := append(os.Environ(), "SHOP_URL="+c.source.url, "TMPDIR="+c.TempDir())
	if c.target != nil {
		env = append(env, "REPORTS_URL="+c.target.url)
	}
	return rig.Start(c.T, "millrace "+command, func() *exec.Cmd {
		cmd := exec.Command(rig.Program(c.T), args...)
		cmd.Env = env
		return cmd
	})
}

// start starts the worker, on the built-in log unless the flags have --brokers.
func (c *copying) start(flags ...string) {
	c.Helper()
	own := []string{"--data", c.data, "--admin-listen", "none"}
	if !slices.Contains(flags, "--brokers") && !slices.Contains(flags, "--listen") {
		own = append(own, "--listen", "none")
	}
	c.worker = c.command("run", append(own, flags...)...)
}

// stop shuts the worker down cleanly.
func (c *copying) stop() {
	c.Helper()
	if err := c.worker.Stop(syscall.SIGTERM); err != nil {
		c.Fatalf("stop the worker: %v", err)
	}
}

// until waits for try to succeed, as long as the worker runs.
func (c *copying) until(try func() error) {
	c.Helper()
	began := time.Now()
	for {
		ended, before := c.worker.Ended(), time.Now()
		err := try()
		switch {
		case err == nil:
			return
		case ended:
			c.Fatalf("the worker has ended: %v", err)
		case c.Failed(), time.Since(began) > *waitLimit:
			c.Fatalf("still waiting: %v", err)
		}
		time.Sleep(100*time.Millisecond + 2*time.Since(before)) // leaves the processors to the copy
	}
}

// awaitEqual waits until some tables, or without names all, have the same columns and rows in source and target.
func (c *copying) awaitEqual(tables ...string) {
	c.Helper()
	c.until(func() error { return difference(c.source, c.target, tables...) })
}

// await waits for the result of a query of the target.
func (c *copying) await(query, want string) {
	c.Helper()
	c.until(func() error { return c.target.returns(query, want) })
}

// awaitOutput waits until the worker has printed a match of a regular expression, and returns it and its groups.
func (c *copying) awaitOutput(pattern string) (match []string) {
	c.Helper()
	c.until(func() error {
		if match = regexp.MustCompile(pattern).FindStringSubmatch(c.worker.Output()); match == nil {
			return fmt.Errorf("the worker has not printed %q", pattern)
		}
		return nil
	})
	return match
}
