package httpsource

import (
	"cmp"
	"context"
	"crypto/tls"
	_ "embed"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/net/httpguard"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

const (
	// maxRequestRows bounds the memory that a body of tiny rows takes.
	maxRequestRows = 100_000
	maxHeaderBytes = 64 << 10
	// A sender that is slower than this loses its connection.
	headerTimeout  = 10 * time.Second
	requestTimeout = time.Minute
	// shutdownTimeout is how long the requests in progress may take when the run ends.
	shutdownTimeout = 5 * time.Second
)

//go:embed server.md
var serverDoc string

var serverSpec = &connectors.SourceSpec{
	Name:    "http_server",
	Summary: "Takes rows in HTTP POST requests.",
	Doc:     serverDoc,
	Fields: slices.Concat([]spec.Field{
		{Name: "listen", Type: spec.String, Primary: true, Required: true, Example: `"127.0.0.1:8080"`, Doc: "the address, as host:port. Each source needs its own"},
		{Name: "path", Type: spec.String, Default: "/", Doc: "the only path that it serves"},
		{Name: "token", Type: spec.String, Secret: true, Doc: "requests must have the header `Authorization: Bearer TOKEN`"},
		{Name: "secret", Type: spec.String, Secret: true, Doc: "requests must be signed with this key, as Standard Webhooks are"},
		{Name: "signature_header", Type: spec.String, Example: "X-Hub-Signature-256",
			Doc: "the signature is instead in this header: the HMAC-SHA256 of the body in hex or Base64, optionally after `sha256=`"},
		{Name: "max_body", Type: spec.Size, Default: "1MiB", Min: "1KiB", Max: "8MiB", Doc: "the largest body, also after decompression"},
		netconf.TLSField,
	}, connectors.IntakeFields),
	FormatKinds: codec.Text | codec.Messages,
	Default:     "json",
	Record: []connectors.Part{topic.ReceivedPart, {Name: headersPart, Type: columnar.Type{Kind: columnar.String, Nullable: true}, Members: true,
		Doc: "the first value of a request's header, in any case; null if it has none. Only the headers that are named here are stored"}},
	Example: `hooks:
  http_server: {listen: "127.0.0.1:8080", path: /events}
  schema: {id: string, amount: int64}`,
	Plan: planServer,
}

// server is a validated http_server source.
type server struct {
	address, path string
	tls           netconf.TLS
	credentials   *renew.Value[credentials]
	body          *bodyFormat
	maxBody       int64
}

func planServer(in connectors.SourceInput) (_ *connectors.SourcePlan, err error) {
	cfg := in.Config
	s := &server{address: cfg.Get("listen").Text, path: cfg.Get("path").Text, maxBody: cfg.Get("max_body").Int}
	if !strings.HasPrefix(s.path, "/") || strings.ContainsAny(s.path, "?#") {
		return nil, spec.Errorf(cfg.Get("path").Pos, "type-mismatch", "path must begin with / and have no query")
	}
	if s.tls, err = netconf.PlanTLS(cfg); err != nil {
		return nil, err
	}
	if s.credentials, err = netconf.PlanSecrets(cfg, netconf.Server, planCredentials); err != nil {
		return nil, err
	}
	if err := s.checkExposure(cfg); err != nil {
		return nil, err
	}
	if s.body, err = planBody(in, maxRequestRows); err != nil {
		return nil, err
	}
	return topic.PlanIntake(in, connectors.SourcePlan{
		Intake: &connectors.IntakePlan{Push: true, Receive: s.receive}, Check: s.check,
		Condition: "if senders repeat a request until it is answered with 202",
	})
}

// checkExposure refuses an address that lets other machines in without encryption and credentials.
func (s *server) checkExposure(cfg spec.Config) error {
	at := cfg.Get("listen").Pos
	host, port, err := net.SplitHostPort(s.address)
	if _, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil {
		return spec.Errorf(at, "type-mismatch", "listen must be host:port, such as 127.0.0.1:8080")
	}
	if s.tls.Set && (s.tls.Cert == "" || s.tls.ServerName != "") {
		return spec.Errorf(cfg.Get("tls").Pos, "missing-key", "the tls of a server needs cert and key, and has no server_name")
	}
	ip, _ := netip.ParseAddr(host)
	if host == "localhost" || ip.IsLoopback() || s.tls.Set && s.credentials.Get().required() {
		return nil
	}
	e := spec.Errorf(at, "missing-key", "other machines can reach this address, so it needs tls, and a token or secret")
	e.Hint = "add them, or listen on 127.0.0.1"
	return e
}

// check does not try the address, which a running worker may hold.
func (s *server) check(_ context.Context, env connectors.Env) error {
	_, badFiles := s.openTLS(env.Dir)
	_, badHeader := s.storedHeaders(env)
	return errors.Join(connector.RefuseTemporaryLog(env), badFiles, badHeader)
}

// openTLS returns nil for a server without TLS.
func (s *server) openTLS(dir string) (*renew.TLS, error) {
	if !s.tls.Set {
		return nil, nil
	}
	files, err := s.tls.Open(dir)
	if err != nil {
		return nil, err
	}
	serving := &renew.TLS{Pair: files.Pair, Authorities: files.Authorities}
	if files.Authorities != nil {
		serving.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return serving, nil
}

// receive implements connectors.IntakePlan.Receive.
func (s *server) receive(ctx context.Context, env connectors.Env, to connectors.Intake) error {
	h, err := s.newHandler(env, to)
	if err != nil {
		return err
	}
	files, err := s.openTLS(env.Dir)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", s.address)
	if err != nil {
		return &connectors.SetupError{Problem: err.Error(), Fix: "give each source, and each worker on one machine, its own address in `listen`"}
	}
	listener = httpguard.Limit(listener)
	scheme, logger := "http", loggerOf(env)
	if files != nil {
		scheme, listener = "https", files.Serve(listener)
	}
	logger.Info("taking requests", "url", scheme+"://"+listener.Addr().String()+s.path)
	env.Health().Outage(nil)
	return serve(ctx, listener, &http.Server{
		Handler: h, MaxHeaderBytes: maxHeaderBytes, ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		ReadHeaderTimeout: headerTimeout, ReadTimeout: requestTimeout, WriteTimeout: 2 * requestTimeout,
	})
}

// serve runs a server until ctx ends, and lets the requests in progress finish.
func serve(ctx context.Context, listener net.Listener, s *http.Server) error {
	defer s.Close()
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(listener) }()
	select {
	case err := <-ended:
		return connectors.Transient(err)
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	_ = s.Shutdown(grace) // senders that are cut off repeat their requests
	<-ended
	return ctx.Err()
}

func loggerOf(env connectors.Env) *slog.Logger {
	return cmp.Or(env.Logger, slog.New(slog.DiscardHandler))
}
