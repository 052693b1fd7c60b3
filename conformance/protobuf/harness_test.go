//go:build unix

package protobuf

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

func TestMain(m *testing.M) { rig.Main(m) }

// node is a node with its registry.
type node struct {
	*rig.Node
	t        *testing.T
	registry string
}

func start(t *testing.T) node {
	t.Parallel()
	install.Python(t)
	address := "127.0.0.1:" + rig.FreePort(t)
	n := node{rig.StartNode(t, "--registry-listen", address), t, "http://" + address}
	rig.AwaitPort(t, address)
	return n
}

// python runs client.py with lines as its input, and returns what it prints.
func (n node) python(args []string, lines ...string) string {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), testwait.Limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, install.Python(n.t), append([]string{"client.py", n.Brokers, n.registry}, args...)...)
	var said bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(strings.Join(lines, "\n")), &said
	out, err := cmd.Output()
	if err != nil {
		n.t.Fatalf("client.py %s: %v\n%s", args[0], err, &said)
	}
	return string(out)
}

// pythonReads compares what a consumer of client.py prints. The number of records is its last argument.
func (n node) pythonReads(command string, want ...string) {
	n.t.Helper()
	if err := same(n.python(append(strings.Fields(command), fmt.Sprint(len(want)))), want); err != nil {
		n.t.Errorf("%s: %v", command, err)
	}
}

// await waits until `consume` with the flags prints the rows.
func (n node) await(topic string, flags []string, want ...string) {
	n.t.Helper()
	rig.Until(n.t, func() error { return same(n.consume(topic, flags...), want) })
}

func (n node) consume(topic string, flags ...string) string {
	out, _, _ := rig.Millrace(n.t, append([]string{"consume", topic, "--brokers", n.Brokers}, flags...)...)
	return out
}

func same(got string, want []string) error {
	if want := strings.Join(want, "\n") + "\n"; got != want {
		return fmt.Errorf("got\n%swant\n%s", got, want)
	}
	return nil
}

// post sends a request to the registry, and returns the ID in its answer.
func (n node) post(path string, request any) int {
	n.t.Helper()
	body, _ := json.Marshal(request)
	resp, err := http.Post(n.registry+path, "application/vnd.schemaregistry.v1+json", bytes.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close()
	var answer struct {
		ID      int
		Message string
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || resp.StatusCode != http.StatusOK {
		n.t.Fatalf("POST %s: %s %s %v", path, resp.Status, answer.Message, err)
	}
	return answer.ID
}

// refuses checks what `lint --connect` says of a pipeline.
func (n node) refuses(pipeline, want string) {
	n.t.Helper()
	out, said, err := rig.Millrace(n.t, "lint", rig.WriteFile(n.t, "pipeline.yaml", pipeline), "--connect", "--brokers", n.Brokers)
	if err == nil || !strings.Contains(strings.Join(strings.Fields(out+said), " "), want) {
		n.t.Errorf("lint: %v\n%s%s\nwant %q", err, out, said, want)
	}
}

// creates checks that `create` declares the columns of a topic, and that lint accepts the result.
func (n node) creates(topic string, columns ...string) {
	n.t.Helper()
	path := filepath.Join(n.t.TempDir(), "created.yaml")
	rig.Must(n.t, "create", topic, "--brokers", n.Brokers, "--out", path)
	rig.Must(n.t, "lint", path, "--connect", "--brokers", n.Brokers)
	text, err := os.ReadFile(path)
	for _, column := range columns {
		if !strings.Contains(string(text), column) {
			n.t.Errorf("create: %v; no %q in\n%s", err, column, text)
		}
	}
}
