package nodecmd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/cli/internal/tokenfile"
	"github.com/millrace/millrace/internal/console"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/net/httpguard"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/internal/run/admin"
	"github.com/millrace/millrace/internal/run/pipeview"
	"github.com/millrace/millrace/internal/storage/errno"
	"github.com/millrace/millrace/log"
)

// The default addresses of the admin server. They differ so that a run never takes a server's port.
const (
	defaultAdminListen    = "127.0.0.1:9644"
	defaultRunAdminListen = "127.0.0.1:9640"
)

// Build identifies the program in metrics and in the console.
type Build struct {
	Version, Revision string
	// Embedded means that the program does not hand its arguments to the command line, so it cannot be started to run a query.
	Embedded bool
}

// adminFlags configures the admin HTTP server.
type adminFlags struct {
	listen    string
	sqlListen string
	insecure  bool
	pair      remote.KeyPair
	tokens    string // the file of read tokens
	login     string // the file of the console's own token
	advertise string
	origins   []string
	queries   queryFlags
	build     Build
	command   string      // run or server
	given     func() bool // reports whether --admin-listen was set
}

func (f *adminFlags) flags(c *cobra.Command, b Build) {
	f.command, f.build = c.Name(), b
	listen := map[string]string{"server": defaultAdminListen, "run": defaultRunAdminListen}[f.command]
	flags := c.Flags() // not c: cobra never frees a flag with a completion, nor the command tree behind it
	f.given = func() bool { return flags.Changed("admin-listen") }
	flags.StringVar(&f.listen, "admin-listen", listen, "address for the console, /metrics, /livez and /readyz, or none")
	flags.BoolVar(&f.insecure, "admin-insecure", false, "allow a non-loopback --admin-listen; anyone who can reach it can read metrics and health")
	flags.StringVar(&f.pair.Cert, "admin-tls-cert", "", "PEM file with the certificate chain for TLS on --admin-listen and --sql-listen; both need it beyond loopback")
	flags.StringVar(&f.pair.Key, "admin-tls-key", "", "PEM file with the key of --admin-tls-cert")
	flags.StringArrayVar(&f.origins, "admin-allow-origin", nil, "origin of a web page that can run queries and read tables, such as https://example.com; repeatable")
	flags.StringVar(&f.sqlListen, "sql-listen", "none", "address at which PostgreSQL's clients can read the sinks of pipelines, such as 127.0.0.1:5433, or none")
	f.queries.flags(flags)
	if f.command == "run" {
		flags.StringVar(&f.tokens, "admin-token-file", "", "file with tokens, one per line, that let applications read every pipeline's tables and nothing else")
		flags.StringVar(&f.login, "admin-login-file", "", "file with the token that logs in to the console, so that all workers accept the same (default: a new one at each start)")
		flags.StringVar(&f.advertise, "admin-advertise", "", "URL of this console, for the links and redirects of other workers (default: from --admin-listen and --admin-tls-cert)")
	}
}

// Admin is the process's HTTP server: /metrics for Prometheus, /livez and /readyz for health
// probes, and the console, which checks its visitors itself.
//
// Metrics and health have no authentication, yet expose topic, group and listener names. The server
// therefore listens on loopback by default, where it also checks the Host header to defeat DNS rebinding.
type Admin struct {
	listener     net.Listener
	sqlListener  net.Listener // nil without --sql-listen
	servingSQL   sync.WaitGroup
	server       *http.Server
	certificates *renew.Listener // nil without TLS
	node         atomic.Pointer[log.Node]
	waiting      atomic.Pointer[string]            // what the node waits for while it starts
	brokers      atomic.Pointer[client.Connection] // in place of node, with --brokers
	pipelines    sync.Map                          // of admin.Collector, by name
	done         chan struct{}

	console    *console.Console
	token      string                   // a random one; "" if the console needs none, or has one from a file
	fileTokens *renew.Value[fileTokens] // never printed or saved
	advertise  string                   // "" for the default
	linkFile   string                   // where PrintLink has saved the token, or ""
}

// open starts the server, or returns nil if it has no address. The server reports the node as
// starting until setNode is called.
func (f *adminFlags) open(logger *slog.Logger) (*Admin, error) {
	if err := f.checkSQL(); err != nil {
		return nil, err
	}
	if f.listen == "none" && f.tokenFlag() == "" {
		return nil, nil
	}
	if err := f.check(); err != nil {
		return nil, err
	}
	tokens, err := renew.New("the console's token files", logger, f.loadTokens)
	if err != nil {
		return nil, err
	}
	certificates, err := f.loadCertificates(logger)
	if err != nil {
		return nil, err
	}
	origins, err := parseOrigins(f.origins)
	if err != nil {
		return nil, err
	}
	queries, err := f.queries.options(f.build, logger)
	if err != nil {
		return nil, err
	}
	l, err := f.bind(logger)
	if l == nil && err == nil && f.servesSQL() {
		err = term.Usagef("--sql-listen needs the console, which has no address; choose one with --admin-listen HOST:PORT")
	}
	if l == nil {
		return nil, err
	}
	sqlListener, err := f.bindSQL()
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	a := &Admin{listener: httpguard.Limit(l), sqlListener: sqlListener, certificates: certificates, fileTokens: tokens, done: make(chan struct{})}
	a.advertise = pipeview.Origin(f.advertise)
	o := console.Options{Version: f.build.Version, Command: f.command, Exposed: a.exposed(), AllowedOrigins: origins, Queries: queries}
	if certificates != nil {
		o.Certificate = certificates.Leaf
	}
	a.console = console.New(o)
	a.server = &http.Server{
		Handler: a.handler(f.build, logger), ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 10 * time.Second, WriteTimeout: time.Minute, IdleTimeout: 2 * time.Minute,
		MaxHeaderBytes: 64 << 10, // the record viewer's cursor has an offset per partition
	}
	go func() {
		defer close(a.done)
		if err := a.serve(); !errors.Is(err, http.ErrServerClosed) {
			logger.Error("the metrics and health server stopped", "address", l.Addr().String(), "error", err)
		}
	}()
	a.serveSQL(logger)
	return a, nil
}

// bind opens the listener. A default address that is in use stops nothing, so that processes can
// share a machine: a run takes a free port, and a server gets a nil listener. A run with tokens
// from a file does not move, because their holders would send them to whoever has the address.
func (f *adminFlags) bind(logger *slog.Logger) (net.Listener, error) {
	l, err := net.Listen("tcp", f.listen)
	switch inUse := errno.Is(err, syscall.EADDRINUSE); {
	case err == nil:
		return l, nil
	case !f.given() && f.command == "run" && f.tokenFlag() == "":
		if l, err = net.Listen("tcp", "127.0.0.1:0"); err != nil { // a sandbox without a network
			logger.Warn("the console, metrics and health are not served", "error", err)
		}
		return l, nil
	case !f.given() && f.command == "server" && inUse:
		logger.Warn("the console, metrics and health are not served: the address is in use; choose another with --admin-listen HOST:PORT", "address", f.listen)
		return nil, nil
	case inUse:
		return nil, fmt.Errorf("%s is in use: choose another address with --admin-listen HOST:PORT, or --admin-listen none", f.listen)
	}
	return nil, fmt.Errorf("--admin-listen: %w", err)
}

// loadCertificates returns nil if TLS is not configured.
func (f *adminFlags) loadCertificates(logger *slog.Logger) (*renew.Listener, error) {
	if f.pair == (remote.KeyPair{}) {
		return nil, nil
	}
	if f.pair.Cert == "" || f.pair.Key == "" {
		return nil, term.Usagef("--admin-tls-cert and --admin-tls-key must be used together")
	}
	c, err := renew.NewListener(renew.ListenerFiles{CertFile: f.pair.Cert, KeyFile: f.pair.Key}, logger)
	if err != nil {
		return nil, term.Usagef("--admin-tls-cert: %w (millrace cert init creates certificates for development)", err)
	}
	return c, nil
}

// fileTokens holds the tokens of --admin-login-file and --admin-token-file. They are renewed together, so that no
// read token ever logs in.
type fileTokens struct {
	login string
	read  []string
}

func (f *adminFlags) loadTokens(in *renew.Inputs) (t fileTokens, err error) {
	if f.tokens != "" {
		if t.read, err = tokenfile.Load(in, f.tokens); err != nil {
			return t, term.Usagef("--admin-token-file: %w", err)
		}
	}
	if f.login == "" {
		return t, nil
	}
	logins, err := tokenfile.Load(in, f.login)
	switch {
	case err != nil:
		return t, term.Usagef("--admin-login-file: %w", err)
	case len(logins) > 1:
		return t, term.Usagef("--admin-login-file: %s has %d tokens; keep one", f.login, len(logins))
	case slices.Contains(t.read, logins[0]):
		return t, term.Usagef("--admin-login-file: its token is also in --admin-token-file, whose holders would get all rights of the process; use another")
	}
	t.login = logins[0]
	return t, nil
}

// tokenFlag returns a flag that names a file of tokens, or "" if none is given.
func (f *adminFlags) tokenFlag() string {
	switch {
	case f.tokens != "":
		return "--admin-token-file"
	case f.login != "":
		return "--admin-login-file"
	}
	return ""
}

// check rejects a non-loopback address unless --admin-insecure is set, and tokens that nobody could use.
func (f *adminFlags) check() error {
	if f.listen == "none" {
		return term.Usagef("%s is a login to the console, which --admin-listen none turns off: give an address", f.tokenFlag())
	}
	if f.advertise != "" && pipeview.Origin(f.advertise) == "" {
		return term.Usagef("--admin-advertise must be https://HOST:PORT, or http:// on loopback, without a user or a path")
	}
	host, _, err := net.SplitHostPort(f.listen)
	if err != nil {
		return term.Usagef("--admin-listen %q is not HOST:PORT or none", f.listen)
	}
	if !f.insecure && !httpguard.Local(host) {
		return term.Usagef("--admin-listen %s: other machines can reach this address, and metrics and health have no authentication: "+
			"use 127.0.0.1, or allow it with --admin-insecure", f.listen)
	}
	if f.tokenFlag() != "" && !httpguard.Local(host) && f.pair.Cert == "" {
		return term.Usagef("%s: other machines can reach %s, where tables are served only over TLS: add --admin-tls-cert and --admin-tls-key", f.tokenFlag(), f.listen)
	}
	return nil
}

func (a *Admin) serve() error {
	if a.certificates == nil {
		return a.server.Serve(a.listener)
	}
	a.server.TLSConfig = reloading(a.certificates)
	return a.server.ServeTLS(a.listener, "", "")
}

// reloading returns a configuration that follows the certificate's files.
func reloading(c *renew.Listener) *tls.Config {
	return &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		return &c.Config().Certificates[0], nil
	}}
}

// shutDown gives a server's requests one second to end.
func shutDown(s *http.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if s.Shutdown(ctx) != nil {
		_ = s.Close()
	}
}

func (a *Admin) bound() *net.TCPAddr { return a.listener.Addr().(*net.TCPAddr) }
func (a *Admin) addr() string        { return a.bound().String() }

// exposed reports whether other machines can reach the server.
func (a *Admin) exposed() bool { return !a.bound().IP.IsLoopback() }

func (a *Admin) scheme() string {
	if a.certificates != nil {
		return "https"
	}
	return "http"
}

// setNode sets the node to report on.
func (a *Admin) setNode(n *log.Node) {
	if a != nil {
		a.node.Store(n)
	}
}

// setWaiting sets what a starting node waits for.
func (a *Admin) setWaiting(reason string) {
	if a != nil {
		a.waiting.Store(&reason)
	}
}

// Close shuts the server down, giving in-flight requests one second. a may be nil.
func (a *Admin) Close() {
	if a == nil {
		return
	}
	a.console.Close()
	a.servingSQL.Wait()
	if a.linkFile != "" {
		_ = os.Remove(a.linkFile) // its token is worthless from now on
	}
	shutDown(a.server)
	<-a.done
	if conn := a.brokers.Load(); conn != nil {
		conn.Close()
	}
}

func (a *Admin) handler(b Build, logger *slog.Logger) http.Handler {
	return admin.Handler(admin.Options{Version: b.Version, Revision: b.Revision, Logger: logger, Console: a.console, Ready: a.ready, Collectors: a.collectors, CheckHost: a.checkHost})
}

// checkHost rejects a request to loopback whose Host header is not local.
func (a *Admin) checkHost(r *http.Request) error {
	if _, local := httpguard.Host(r); !local && !a.exposed() {
		return errors.New("this address only serves requests to localhost")
	}
	return nil
}

// ready returns nil, or the reasons why the node is not ready.
func (a *Admin) ready() error {
	err := errors.New("the node is starting")
	if n := a.node.Load(); n != nil {
		err = n.Ready()
	} else if a.brokers.Load() != nil {
		err = nil
	} else if reason := a.waiting.Load(); reason != nil {
		err = fmt.Errorf("%w\n%s", err, *reason)
	}
	return err
}

// collectors returns the metrics of the node and of the pipelines that have started.
func (a *Admin) collectors() (all []admin.Collector) {
	if n := a.node.Load(); n != nil {
		all = append(all, n.Metrics())
	}
	for _, c := range a.pipelines.Range {
		all = append(all, c.(admin.Collector))
	}
	return all
}
