//go:build unix

package connect

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// A distributed worker keeps its configs, offsets and status in the log. Its source writes a file exactly once, and its sink reads
// a topic with aborts. After a restart, both continue where they were.
func TestWorker(t *testing.T) {
	node := rig.StartNode(t)
	results := node.WriteAborts(t, "results")
	in, out := rig.WriteFile(t, "in.txt", "a\nb\n"), filepath.Join(t.TempDir(), "out.txt")
	api := "http://127.0.0.1:" + rig.FreePort(t)
	worker := startJava(t, "cli.ConnectDistributed", fmt.Sprintf(`
bootstrap.servers=%s
listeners=%s
group.id=connect
exactly.once.source.support=enabled
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
scheduled.rebalance.max.delay.ms=0
`, node.Brokers, api))
	putConnector(t, api, "source", map[string]string{"connector.class": "FileStreamSource", "file": in, "topic": "lines"})
	putConnector(t, api, "sink", map[string]string{"connector.class": "FileStreamSink", "file": out, "topics": "results"})
	await := func(lines string) {
		t.Helper()
		rig.Until(t, func() error {
			written, err := os.ReadFile(out)
			read, _, _ := rig.Millrace(t, "consume", "lines", "--brokers", node.Brokers)
			if string(written) != valuesOf(results.Rows) || read != lines {
				return errors.Join(fmt.Errorf("the sink has written %.200q, and the source %q", written, read), err)
			}
			return nil
		})
	}
	await("a\nb\n")

	_ = worker.Stop(syscall.SIGTERM) // the JVM's status is that of the signal
	results.CommitEnd()
	if err := os.WriteFile(in, []byte("a\nb\nc\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	worker.Start()
	await("a\nb\nc\n")
}

// valuesOf returns the rows of rig.Aborts as lines, without their offsets.
func valuesOf(rows []string) string {
	var lines strings.Builder
	for _, row := range rows {
		_, value, _ := strings.Cut(row, " ")
		lines.WriteString(value + "\n")
	}
	return lines.String()
}

// putConnector creates a connector once the worker is ready.
func putConnector(t *testing.T, api, name string, config map[string]string) {
	t.Helper()
	body, _ := json.Marshal(config)
	rig.Until(t, func() error {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, api+"/connectors/"+name+"/config", strings.NewReader(string(body)))
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if answer, _ := io.ReadAll(resp.Body); resp.StatusCode >= 300 {
			return fmt.Errorf("create %s: %s: %s", name, resp.Status, answer)
		}
		return nil
	})
}
