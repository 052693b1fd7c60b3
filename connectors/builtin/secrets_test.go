package builtin_test

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// loginServer takes one secret, in several protocols, and does little else.
type loginServer struct{ wanted, accepted atomic.Value }

func (s *loginServer) admits(sent string) bool {
	wanted := s.wanted.Load().(string)
	if !strings.Contains(sent, wanted) {
		return false
	}
	s.accepted.Store(wanted)
	return true
}

func (s *loginServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, password, _ := r.BasicAuth()
	if !s.admits(password + r.Header.Get("Authorization") + r.URL.RawQuery + r.FormValue("client_secret")) {
		http.Error(w, "<Error><Code>InvalidAccessKeyId</Code></Error>", http.StatusUnauthorized)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"access_token":%q}`, s.wanted.Load())
}

func (s *loginServer) mqtt(c net.Conn) {
	if p, err := packets.ReadPacket(c); err == nil {
		ack := packets.Connack{Properties: &packets.Properties{}}
		if !s.admits(string(p.Content.(*packets.Connect).Password)) {
			ack.ReasonCode = packets.ConnackNotAuthorized
		}
		_, _ = ack.WriteTo(c)
	}
}

func (s *loginServer) postgres(c net.Conn) {
	b := pgproto3.NewBackend(c, c)
	_, _ = b.ReceiveStartupMessage()
	b.Send(&pgproto3.AuthenticationCleartextPassword{})
	_ = b.Flush()
	if m, _ := b.Receive(); s.admits(fmt.Sprint(m)) {
		b.Send(&pgproto3.AuthenticationOk{})
		b.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
	} else {
		b.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "28P01"})
	}
	_ = b.Flush()
}

// listen returns the address at which s speaks a verb's protocol.
func (s *loginServer) listen(t *testing.T, verb string) string {
	web := httptest.NewUnstartedServer(s)
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	t.Cleanup(web.Close)
	serve := map[string]func(net.Conn){"mqtt": s.mqtt, "postgres": s.postgres}[verb]
	if serve == nil {
		web.Start()
		return web.Listener.Addr().String()
	}
	serving.Go(func() {
		for c, err := web.Listener.Accept(); err == nil; c, err = web.Listener.Accept() {
			serving.Go(func() {
				defer c.Close()
				serve(c)
			})
		}
	})
	return web.Listener.Addr().String()
}

// A connector kept the secret that its file had at the start, and the server's refusal stopped the run.
func TestConnectorsFollowARenewedSecret(t *testing.T) {
	const source, sink = "sources: {in: {%s, schema: {n: int64}}}\nsinks: {out: {from: in, stdout: {}}}", "sources: {in: {topic: in, schema: {n: int64}}}\nsinks: {out: {from: in, %s}}"
	const store = `endpoint: "http://HOST", region: test, access_key: "${S}", secret_key: secret`
	for keys, form := range map[string]string{
		`http_poll: {url: "http://HOST/?key=${S}", changes: inserts}`:                                                        source,
		`sse: {url: "http://HOST/", headers: {Authorization: "Bearer ${S}"}}`:                                                source,
		`mqtt: {url: "mqtt://u:${S}@HOST", topics: [a]}`:                                                                     source,
		`postgres: {url: "postgres://u:${S}@HOST/db?sslmode=disable", table: t}`:                                             sink,
		`clickhouse: {url: "http://u:${S}@HOST", table: t}`:                                                                  sink,
		`s3: {url: "s3://lake", ` + store + `}`:                                                                              sink,
		`iceberg: {table: a.t, catalog: {url: "http://HOST", token: "${S}"}, ` + store + `}`:                                 sink,
		`iceberg: {table: a.t, catalog: {url: "http://HOST", sigv4: glue}, ` + store + `}`:                                   sink,
		`iceberg: {table: a.t, catalog: {url: "http://HOST", oauth: {client_id: me, client_secret: "${S}"}}, ` + store + `}`: sink,
	} {
		verb, _, _ := strings.Cut(keys, ":")
		t.Run(verb, func(t *testing.T) {
			t.Parallel()
			s, path := &loginServer{}, filepath.Join(t.TempDir(), "secret")
			set := func(secret string) {
				if err := os.WriteFile(path, []byte(secret), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			set("first")
			text := "pipeline: p\n" + fmt.Sprintf(form, strings.ReplaceAll(keys, "HOST", s.listen(t, verb)))
			g, err := dsl.Parse("p.yaml", []byte(text), dsl.Catalog{Getenv: func(name string) (string, bool) { return path, name == "S_FILE" }})
			if err != nil {
				t.Fatal(err)
			}
			try := func(wanted string) error {
				s.wanted.Store(wanted)
				if form == source {
					return g.Nodes[0].Source.Check(t.Context(), connectors.Env{})
				}
				return g.Nodes[1].Sink.Check(t.Context(), connectors.Env{})
			}
			if err := try("second"); err == nil || errors.Is(err, connectors.ErrTransient) {
				t.Errorf("a secret that never worked: %v", err)
			}
			if err := try("first"); s.accepted.Load() != "first" {
				t.Fatalf("the first secret: %v", err)
			}
			if err := try("second"); !errors.Is(err, connectors.ErrTransient) {
				t.Errorf("the server changes before the file: %v", err)
			}
			set("second")
			testwait.For(t, func() error {
				if err := try("second"); s.accepted.Load() != "second" {
					return fmt.Errorf("the renewed secret was not sent: %v", err)
				}
				return nil
			})
		})
	}
}
