//go:build linux

package queries

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

const httpCounter = `pipeline: counter
sources:
  words: {topic: words, schema: {word: string}}
operators:
  total: {from: words, aggregate: {compute: {n: count()}}}
sinks:
  total: {from: total, topic: total}
`

// TestHTTPProcesses follows the processes of queries beside a node and its pipeline.
func TestHTTPProcesses(t *testing.T) {
	t.Parallel()
	data, program, file := t.TempDir(), filepath.Join(t.TempDir(), "millrace"), rig.WriteFile(t, "counter.yaml", httpCounter)
	console, brokers := "127.0.0.1:"+rig.FreePort(t), "127.0.0.1:"+rig.FreePort(t)
	query, table := "http://"+console+"/v1/query.csv?source=words&", "http://"+console+"/v1/pipelines/counter/tables/total"
	httpMust(t, exec.Command("cp", rig.Program(t), program).Run())
	node := rig.Start(t, "the node", func() *exec.Cmd {
		cmd := exec.Command(program, "run", file, "--data", data, "--listen", brokers, "--admin-listen", console, "--query-memory", "128MiB", "--query-timeout", "10m")
		cmd.Env = append(os.Environ(), "SECRET=swordfish", "TMPDIR=/nonexistent")
		return cmd
	})
	httpAwait(t, table, "rows")
	words := 0
	commit := func() {
		produce := exec.Command(rig.Program(t), "produce", "words", "--brokers", brokers)
		produce.Stdin = strings.NewReader(strings.Repeat(`{"word": "0123456789"}`+"\n", 5000))
		httpMust(t, produce.Run())
		words += 5000
		httpAwait(t, table, fmt.Sprintf(`{"n":%d}`, words))
	}
	noFiles := func() error {
		if left, _ := filepath.Glob(filepath.Join(data, "console-query-*")); len(left) > 0 {
			return fmt.Errorf("queries have left %v", left)
		}
		return nil
	}
	commit()

	// The pipeline commits while an oversized query is killed.
	oversized := make(chan error, 1)
	go func() {
		oversized <- httpGet(query+"where="+url.QueryEscape(`upper(repeat(word, 50000)) == word`), 422, "--query-memory")
	}()
	commit()
	httpMust(t, <-oversized)
	httpMust(t, noFiles())
	commit()

	// An upgrade replaces the program's file.
	httpMust(t, os.Remove(program))
	httpMust(t, os.WriteFile(program, []byte("#!/bin/sh\nexit 1\n"), 0o755))
	httpMust(t, httpGet(query+"by=word", 200, "0123456789,15000"))
	program = rig.Program(t)

	// The visitor's quota holds a query up, until its parent is killed.
	rig.Must(t, "quota", "set", "user/ANONYMOUS", "consumer_byte_rate=1", "--brokers", brokers)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer node.Kill()
	slowQuery := func() (pid int) {
		asking.Go(func() {
			if httpGet(query+"by=word&limit=9", 200, "") == nil { // the query above would get its answer again
				t.Error("the quota did not apply")
			}
		})
		rig.Until(t, func() (err error) {
			pid, err = httpLoweredChild(node.Pid())
			return err
		})
		return pid
	}
	awaitState := func(pid int, state string) {
		rig.Until(t, func() error {
			if stat := httpStat(pid); stat != nil && stat[0] != state {
				return fmt.Errorf("process %d is in state %s, want %s", pid, stat[0], state)
			}
			return nil
		})
	}
	child := slowQuery()
	if env, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", child)); err != nil || strings.Contains(string(env), "swordfish") {
		t.Errorf("the query has its parent's environment (%v)", err)
	}
	node.Kill()
	awaitState(child, "Z")
	httpMust(t, noFiles())

	// If both are killed, the next start removes the files.
	node.Start()
	httpAwait(t, "http://"+console+"/v1/session", `"queries":true`)
	child = slowQuery()
	node.Freeze()
	awaitState(node.Pid(), "T")
	httpMust(t, syscall.Kill(child, syscall.SIGKILL))
	node.Kill()
	if noFiles() == nil {
		t.Error("the query had no files in the data directory")
	}
	node.Start()
	httpAwait(t, "http://"+console+"/v1/session", `"queries":true`)
	httpMust(t, noFiles())
}

// httpLoweredChild returns a process's child that has a low priority.
func httpLoweredChild(parent int) (int, error) {
	all, _ := os.ReadDir("/proc")
	for _, entry := range all {
		pid, _ := strconv.Atoi(entry.Name())
		if stat := httpStat(pid); stat != nil && stat[1] == strconv.Itoa(parent) {
			if nice, _ := strconv.Atoi(stat[16]); nice >= 5 {
				return pid, nil
			}
		}
	}
	return 0, fmt.Errorf("process %d has no child of low priority", parent)
}

// httpStat returns the fields of /proc/PID/stat from the state on, or nil.
func httpStat(pid int) []string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil || len(text) == 0 {
		return nil
	}
	return strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
}
