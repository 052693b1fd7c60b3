//go:build unix

package registry

import (
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

func TestMain(m *testing.M) { rig.Main(m) }

// startNode returns a node and its registry's address.
func startNode(t *testing.T, flags ...string) (*rig.Node, string) {
	address := "127.0.0.1:" + rig.FreePort(t)
	n := rig.StartNode(t, append(flags, "--registry-listen", address)...)
	rig.AwaitPort(t, address)
	return n, address
}

func python(t *testing.T, args ...string) string {
	t.Helper()
	program := install.Python(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testwait.Limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", args[0], err)
	}
	return string(out)
}

func TestEveryCallOfConfluentsClient(t *testing.T) {
	_, address := startNode(t)
	python(t, "client.py", "http://"+address)
}

func TestSerializersAndTheCommandLineReadEachOther(t *testing.T) {
	n, address := startNode(t)
	python(t, "serializers.py", "http://"+address, n.Brokers, "write")
	rows := []string{`{"id":1,"user":{"name":"grace"}}`, `{"id":2,"user":{"name":"grace"}}`, `{"id":3,"user":{"name":"bob"}}`}
	var want []string
	for _, topic := range []string{"avro", "json", "protobuf"} {
		produce := exec.CommandContext(t.Context(), rig.Program(t), "produce", topic, "--schema", "latest", "-b", n.Brokers)
		produce.Stdin = strings.NewReader(rows[2])
		if said, err := produce.CombinedOutput(); err != nil {
			t.Fatalf("produce %s: %s", topic, said)
		}
		if got := strings.Fields(rig.Must(t, "consume", topic, "--decode", "-b", n.Brokers)); !slices.Equal(got, rows) {
			t.Errorf("consume %s: %s", topic, got)
		}
		for _, row := range rows {
			want = append(want, topic+" "+row+"\n")
		}
	}
	if got := slices.Sorted(strings.Lines(python(t, "serializers.py", "http://"+address, n.Brokers, "read", "9"))); !slices.Equal(got, want) {
		t.Errorf("Python reads %s", got)
	}
}

func TestLoginAndACLs(t *testing.T) {
	password := rig.WriteFile(t, "password", "open-sesame")
	in := func(name string) string { return filepath.Join(filepath.Dir(password), name) }
	rig.Must(t, "cert", "init", "--dir", in("."))
	n, address := startNode(t, "--listen", "sasl_ssl://127.0.0.1:0", "--tls-cert", in("server.pem"), "--tls-key", in("server.key"),
		"--authorize", "--super-user", "User:ANONYMOUS")
	rig.Must(t, "user", "create", "ada", "--new-password-file", password, "-b", n.Brokers)
	rig.Must(t, "acl", "create", "--allow", "User:ada", "--operation", "write", "--topic", "orders", "-b", n.Brokers)
	for login, want := range map[string]string{"ada:open-sesame": "200 200 403 403", "ada:wrong": "401 401 401 401"} {
		got := python(t, "login.py", "https://"+address, in("ca.pem"), login, "orders-value", "orders-key", "other-value", "orders")
		if strings.Join(strings.Fields(got), " ") != want {
			t.Errorf("%s: %q, want %s", login, got, want)
		}
	}
}
