// Package console serves Millrace's web pages and the JSON API beneath them, which openapi.json
// describes. It opens no listener:
//
//	c := console.New(console.Options{})
//	defer c.Close()
//	go http.Serve(listener, c)
//	c.SetLog(console.Log{Cluster: cluster, Token: token})
//	ended := c.Show(graph, pipeline)
//	err := pipeline.Run(ctx)
//	ended()
package console

import (
	"context"
	"crypto/x509"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/access"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/pgwire"
	"github.com/millrace/millrace/internal/console/internal/pipelines"
	"github.com/millrace/millrace/internal/console/internal/queries"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/net/httpguard"
)

// Options configures a Console. The zero value suits a plaintext listener on loopback.
type Options struct {
	// Version is the program's version, and Command is "run", "server" or "embedded". An embedded console
	// does not know its listener, so it treats each request from another machine as if Exposed were set.
	Version, Command string
	// Exposed means that other machines can reach the listener. The console then serves only
	// over TLS, and nobody is anonymous.
	Exposed bool
	// Certificate returns the listener's certificate, whose names are the hosts that requests
	// can name besides localhost. It is nil without TLS.
	Certificate func() *x509.Certificate
	// AllowedOrigins lists the origins, such as "https://example.com", whose pages can run queries and read tables.
	AllowedOrigins []string
	// Queries configures /v1/query, which is off by default.
	Queries Queries
}

// Log is the log behind a console, and the ways to log in to it.
type Log struct {
	// Cluster has the rights of this process.
	Cluster client.Cluster
	// As returns the log as a principal sees it from an IP address. If As is nil, everyone who
	// gets in uses Cluster.
	As func(principal, host string) client.Cluster
	// NoACLs means that the log authorizes everything. The pipeline then stays visible while the
	// log is down.
	NoACLs bool
	// Registry, if not nil, returns the schemas by which records are shown as JSON. caller is from As, or
	// nil for the rights of this process.
	Registry func(caller client.Cluster) codec.Registry

	// Anonymous admits visitors from this machine as User:ANONYMOUS.
	Anonymous bool
	// Authenticate, if not nil, checks a password, and throttles guessing. It returns
	// client.ErrAuthentication for a wrong one. The login holds while valid returns true.
	Authenticate func(ctx context.Context, user, password, host string) (valid func() bool, err error)
	// Token, if not "", is a secret whose holder uses Cluster.
	Token string
	// ReadTokens are secrets whose holders can read every pipeline's tables, and nothing else.
	ReadTokens []string
	// Tokens, if not nil, returns the current Token and ReadTokens, in place of those fields. It is called
	// concurrently. A login ends with its token.
	Tokens func() (token string, readTokens []string)
}

// Console is the http.Handler of the pages and the API. It is safe for concurrent use.
//
// A console with its own credentials and roles would be a second set of rules to keep in step
// with the ACLs. This one is a Kafka client that acts for its visitor:
//
//  1. A handler reaches the log only through the client.Cluster of its caller. What the local pipeline's
//     other workers report counts as its own counters, and is read with the rights of the process.
//  2. A caller sees a pipeline's rows only if the brokers would let it read the pipeline's topics,
//     and its tables only with the right to read its changelog, or with a read token.
//  3. Without a login, only the static files, the API's description and /v1/session are served.
//  4. No page of another origin can frame the console, run code in it or use a visitor's login. Only those
//     of Options.AllowedOrigins can call the API, and only the routes that read tokens can.
type Console struct {
	options      Options
	mux          *http.ServeMux
	streams      api.Streams
	pipelines    pipelines.Resource
	log          atomic.Pointer[gatedLog] // nil while the log starts
	queries      queries.Resource
	sessions     *pgwire.Server
	readerRoutes map[string]bool // by pattern; see api.Route.Readers
}

type gatedLog struct {
	Log
	gate access.Gate
}

// New returns a console. Its API answers 503 until SetLog is called.
func New(o Options) *Console {
	c := &Console{options: o, mux: http.NewServeMux(), readerRoutes: map[string]bool{}}
	c.pipelines.Server = o.Command == "server"
	c.pipelines.Cluster = func() client.Cluster {
		if l := c.log.Load(); l != nil {
			return l.Cluster
		}
		return nil
	}
	c.queries = queries.Resource{Runner: o.Queries.runner(), TableTopics: c.pipelines.TableTopics, Tables: c.pipelines.Tables, Cluster: c.pipelines.Cluster}
	c.sessions = pgwire.NewServer(sqlHost{c})
	for pattern, handler := range c.operations() {
		c.mux.HandleFunc(pattern, handler)
	}
	for _, route := range c.resources() {
		c.readerRoutes[route.Pattern] = route.Readers
	}
	c.mux.HandleFunc(anyOperation, c.unknownOperation)
	c.mux.HandleFunc("/", servePage)
	return c
}

// SetLog connects the console to its log. Call it once.
func (c *Console) SetLog(l Log) {
	if l.Tokens == nil {
		l.Tokens = func() (string, []string) { return l.Token, l.ReadTokens }
	}
	c.log.Store(&gatedLog{l, access.Gate{
		Anonymous: l.Anonymous && !c.options.Exposed, Tokens: l.Tokens, Authenticate: l.Authenticate, Embedded: c.embedded(),
	}})
}

// Show makes p, opened from g, the console's pipeline. Call ended once p has stopped running; it
// stays visible until the next Show.
func (c *Console) Show(g *dsl.Graph, p *engine.Pipeline) (ended func()) {
	return c.pipelines.Show(g, p, true)
}

// Add is Show for a process with several pipelines: p replaces only the one of the same name.
func (c *Console) Add(g *dsl.Graph, p *engine.Pipeline) (ended func()) {
	return c.pipelines.Show(g, p, false)
}

// Remove undoes Add. The console then shows the pipeline as the log knows it.
func (c *Console) Remove(name string) { c.pipelines.Remove(name) }

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'; object-src 'none'")
	h.Set("X-Frame-Options", "DENY")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	r = pipelines.FoldKey(r)
	switch err := c.admit(r); {
	case err != nil:
		api.Fail(w, err)
	case c.allowsOrigin(r):
		c.serveOrigin(w, r)
	default:
		c.mux.ServeHTTP(w, r)
	}
}

// Close ends all queries and SQL sessions, and sends open pages their last event. Call it before the log and the HTTP server close.
// It can be called twice.
func (c *Console) Close() {
	c.sessions.Close() // first, since the runner waits for their downloads
	c.queries.Runner.Close()
	c.streams.Close()
}

// admit checks how a request has arrived, whoever sent it.
func (c *Console) admit(r *http.Request) error {
	isAPI := strings.HasPrefix(r.URL.Path, anyOperation)
	if r.TLS == nil && (c.options.Exposed || c.embedded() && httpguard.FromOutside(r)) {
		switch {
		case !isAPI:
			return nil // the page shows the API's refusal
		case c.embedded():
			return api.Errorf(http.StatusForbidden, "without TLS, other machines get only /metrics, /livez and /readyz; "+
				"for the console, serve the handler over TLS, and give Advertise its URL with a token")
		}
		return api.Errorf(http.StatusForbidden, "other machines can reach this address, so without TLS it serves only /metrics, /livez and /readyz; "+
			"for the console, add --admin-tls-cert FILE and --admin-tls-key FILE")
	}
	hosts, origins := "a name in --admin-tls-cert", ", or for queries and tables name the page in --admin-allow-origin"
	if c.embedded() {
		hosts, origins = "the host of Advertise", ""
	}
	if err := access.CheckHost(r, c.options.Certificate, hosts); err != nil || !isAPI || c.allowsOrigin(r) {
		return err
	}
	return access.CheckOrigin(r, origins)
}

// embedded reports whether a Go program serves the console, which then has no flags.
func (c *Console) embedded() bool { return c.options.Command == "embedded" }
