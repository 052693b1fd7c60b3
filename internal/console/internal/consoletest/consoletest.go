// Package consoletest starts a node with a console for a test, and checks every response against
// the OpenAPI description.
//
//	s := consoletest.Start(t, consoletest.Options{Authorize: true})
//	status := s.As("alice").Do("GET", "/v1/pipelines", nil, &list)
package consoletest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log"
)

// The password of every user that As creates, and the console's tokens.
const (
	Password  = "correct horse"
	Token     = "test-token"
	ReadToken = "test-read-token"
)

// Options configures Start.
type Options struct {
	// Authorize enforces ACLs. User:ANONYMOUS is a super user.
	Authorize bool
	// Login refuses anonymous visitors.
	Login bool
	// Registry is that of console.Log.
	Registry func(caller client.Cluster) codec.Registry
	// Queries is that of console.Options.
	Queries console.Queries
	// Tier is that of log.Options. With it, retention runs many times a second.
	Tier log.TierStore
}

// Server is a console and one caller of it.
type Server struct {
	URL     string
	Node    *log.Node
	Cluster client.Cluster // is allowed everything
	Console *console.Console
	// Services is for the pipelines that Run starts.
	Services engine.Services

	t      testing.TB
	header http.Header
}

// Start returns an anonymous caller of a new console, which ends with the test.
func Start(t testing.TB, o Options) *Server {
	t.Helper()
	options := log.Options{DataDir: t.TempDir(), Sync: "os", Authorize: o.Authorize, Logger: slog.New(slog.DiscardHandler)}
	options.RetentionInterval = 24 * time.Hour // tests write old timestamps, and a slow one would lose its records
	if o.Authorize {
		options.SuperUsers = []string{"User:ANONYMOUS"}
	}
	if o.Tier != nil {
		options.Tier, options.RetentionInterval = o.Tier, 50*time.Millisecond
	}
	node, err := log.Open(t.Context(), options)
	must(t, err)
	as := func(principal, host string) client.Cluster {
		return node.Session(log.SessionOptions{Principal: principal, Host: host})
	}
	s := &Server{Node: node, Cluster: as(log.EnginePrincipal, ""), Console: console.New(console.Options{Command: "server", Queries: o.Queries}), t: t, header: http.Header{}}
	s.Console.SetLog(console.Log{Cluster: s.Cluster, As: as, Anonymous: !o.Login, Token: Token, ReadTokens: []string{ReadToken}, Authenticate: s.authenticate, Registry: o.Registry})
	web := httptest.NewServer(s.Console)
	s.URL = web.URL
	t.Cleanup(func() {
		s.Console.Close()
		web.Close()
		must(t, node.Close(context.Background()))
	})
	s.Until("the node is ready", func() bool { return node.Ready() == nil })
	return s
}

// As returns a caller that sends a user's password. It creates the user if necessary.
func (s *Server) As(user string) *Server {
	s.t.Helper()
	_, err := s.Node.AddUser(s.t.Context(), user, Password)
	must(s.t, err)
	other := s.With("Authorization", "")
	(&http.Request{Header: other.header}).SetBasicAuth(user, Password)
	return other
}

// With returns a caller that also sends a header.
func (s *Server) With(name, value string) *Server {
	other := *s
	other.header = s.header.Clone()
	other.header.Set(name, value)
	return &other
}

// Get decodes a response into v, and fails the test unless its status is 200.
func (s *Server) Get(path string, v any) {
	s.t.Helper()
	resp, body := s.Send(http.MethodGet, path, nil)
	if resp.StatusCode != http.StatusOK {
		s.t.Fatalf("GET %s: %s", path, body)
	}
	must(s.t, json.Unmarshal(body, v))
}

// Do is Send that returns the status. It decodes the response, also a problem, into v unless v is nil.
func (s *Server) Do(method, path string, body, v any) int {
	s.t.Helper()
	resp, got := s.Send(method, path, body)
	if v != nil && len(got) > 0 {
		must(s.t, json.Unmarshal(got, v))
	}
	return resp.StatusCode
}

// Send returns a response and its body. It sends a string body as it is, and others as JSON.
func (s *Server) Send(method, path string, body any) (*http.Response, []byte) {
	s.t.Helper()
	resp := s.open(method, path, body)
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	must(s.t, err)
	must(s.t, checkResponse(resp, got))
	return resp, got
}

// Until waits for a condition.
func (s *Server) Until(what string, holds func() bool) {
	s.t.Helper()
	testwait.Until(s.t, what, holds)
}

func (s *Server) open(method, path string, body any) *http.Response {
	s.t.Helper()
	var content bytes.Buffer
	if text, ok := body.(string); ok {
		content.WriteString(text)
	} else if body != nil {
		must(s.t, json.NewEncoder(&content).Encode(body))
	}
	req, err := http.NewRequestWithContext(s.t.Context(), method, s.URL+path, &content)
	must(s.t, err)
	req.Header, req.Host = s.header, s.header.Get("Host")
	// A query has a low priority, so beside other tests two seconds of work can take more than a minute.
	resp, err := (&http.Client{Timeout: 10 * time.Minute}).Do(req)
	must(s.t, err)
	return resp
}

func (s *Server) authenticate(ctx context.Context, user, password, host string) (func() bool, error) {
	exists, err := s.Node.Authenticate(ctx, user, password, host)
	if errors.Is(err, log.ErrInvalidCredentials) {
		err = client.ErrAuthentication
	}
	return exists, err
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// SetACL allows or denies a user an operation on a resource, from the test's address only.
func (s *Server) SetACL(permission kmsg.ACLPermissionType, user string, op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) {
	s.t.Helper()
	req := kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: resource, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:" + user, Host: "127.0.0.1", Operation: op, PermissionType: permission,
	}}}
	resp, err := req.RequestWith(s.t.Context(), s.Cluster)
	must(s.t, err)
	must(s.t, kerr.ErrorForCode(resp.Results[0].ErrorCode))
}
