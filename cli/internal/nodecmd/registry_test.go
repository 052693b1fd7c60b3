package nodecmd

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/internal/console"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/registry"
	"github.com/millrace/millrace/log"
)

// Planning opens no port.
func TestPlanRegistry(t *testing.T) {
	const public = " --registry-listen 0.0.0.0:1"
	for args, want := range map[string]string{
		"":                       "anonymous true, public false",
		"--admin-listen none":    "off",
		"--listen none":          "off",
		"--registry-listen none": "off",
		"--registry-listen 8081": "not HOST:PORT",
		"--listen none --registry-listen 127.0.0.1:1":  "anonymous true, public false",
		"--listen sasl_plaintext://127.0.0.1:1":        "anonymous false",
		public:                                         "nobody",
		"--listen 0.0.0.0:1" + public:                  "--insecure",
		"--listen 0.0.0.0:1 --insecure":                "anonymous true, public false",
		"--listen 0.0.0.0:1 --insecure" + public:       "anonymous true, public true",
		"--listen sasl_plaintext://0.0.0.0:1" + public: "--insecure",
		"--listen 127.0.0.1:1 --listen sasl_plaintext://0.0.0.0:2 --insecure" + public: "anonymous false",
		"--listen ssl://0.0.0.0:1 --tls-cert c --tls-key k --tls-client-ca ca":         "off",
	} {
		var n Flags
		c := &cobra.Command{Use: "server"}
		n.Add(c, Build{})
		if err := c.ParseFlags(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		listeners, err := n.listen.options()
		if err != nil {
			t.Fatal(err)
		}
		got := "off"
		if s, err := n.planRegistry(listeners, slog.New(slog.DiscardHandler)); err != nil {
			got = err.Error()
		} else if s != nil {
			got = fmt.Sprintf("anonymous %v, public %v", s.access.Anonymous, s.access.Public)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", args, got, want)
		}
	}
}

func TestTheDefaultAddressIsLeftToOthers(t *testing.T) {
	var said strings.Builder
	logger := slog.New(slog.NewTextHandler(&said, nil))
	node, err := log.Open(t.Context(), log.Options{DataDir: t.TempDir(), Sync: "os", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(t.Context())
	cluster := node.Session(log.SessionOptions{})
	listens := func(address string) bool {
		s := &registryServer{address: address, optional: true, server: &http.Server{}}
		defer s.close()
		if err := s.start(t.Context(), registry.New(cluster, nil), console.Log{}, logger); err != nil {
			t.Error(err)
		}
		<-s.decided
		return s.url.Load() != nil
	}
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	if !listens("127.0.0.1:0") || listens(taken.Addr().String()) || said.Len() > 0 {
		t.Errorf("a free address must be used, and a taken one skipped in silence: %s", &said)
	}

	c := client.New(cluster, client.Options{})
	p := c.NewProducer(client.ProducerOptions{})
	defer p.Close()
	if c.EnsureTopics(t.Context(), client.TopicSpec{Name: registry.Topic}) != nil ||
		p.Append(registry.Topic, 0, 1, []byte(`{"keytype":"NOOP","magic":0}`), nil) != nil || p.Flush(t.Context()) != nil {
		t.Fatal("cannot write another registry's record")
	}
	if listens("127.0.0.1:0") {
		t.Error("the node takes the port of the registry that writes the topic")
	}
}
