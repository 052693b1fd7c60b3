package nodecmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/run/pipemetrics"
	"github.com/millrace/millrace/log"
)

// consoleClient names the console in the log's messages.
const consoleClient = "millrace-console"

// consoleLog lets into the console whom the node's listeners let in. A listener that requires a
// client certificate contributes nothing, because the console asks for none.
func consoleLog(n *log.Node, listeners []log.ListenerOptions, authorize bool) console.Log {
	as := func(principal, host string) client.Cluster {
		return n.Session(log.SessionOptions{ClientID: consoleClient, Principal: principal, Host: host})
	}
	l := console.Log{Cluster: as(log.EnginePrincipal, ""), As: as, NoACLs: !authorize}
	for _, o := range listeners {
		switch {
		case requiresCertificate(o):
		case o.SASL == nil:
			l.Anonymous = true
		default:
			l.Authenticate = passwordCheck(n, o.SASL.Session)
		}
	}
	return l
}

// passwordCheck returns a console.Log.Authenticate whose logins end after lifetime, unless it is 0.
func passwordCheck(n *log.Node, lifetime time.Duration) func(context.Context, string, string, string) (func() bool, error) {
	return func(ctx context.Context, user, password, host string) (func() bool, error) {
		exists, err := n.Authenticate(ctx, user, password, host)
		if errors.Is(err, log.ErrInvalidCredentials) {
			return nil, client.ErrAuthentication
		} else if err != nil {
			return nil, err
		}
		began := time.Now()
		return func() bool { return exists() && (lifetime == 0 || time.Since(began) < lifetime) }, nil
	}
}

// OpenAdmin starts the admin server of a run over --brokers, or returns nil if it is disabled. The
// console gets its own connection: canceling a slow request closes the socket, which would fail
// the pipeline's requests too.
func (n *Flags) OpenAdmin(ctx context.Context, r *remote.Cluster, dir string, logger *slog.Logger) (*Admin, error) {
	n.admin.queries.dir = dir
	a, err := n.admin.open(logger)
	if a == nil {
		return nil, err
	}
	conn, err := r.Connect(ctx)
	if err != nil {
		a.Close()
		return nil, err
	}
	a.brokers.Store(conn)
	schemas, err := r.Registry(conn.Cluster())
	if err != nil {
		a.Close()
		return nil, err
	}
	a.openConsole(console.Log{
		Cluster: conn.Cluster(), Anonymous: r.Security.Principal() == remote.Anonymous,
		Registry: func(client.Cluster) codec.Registry { return schemas },
	})
	return a, nil
}

// openConsole connects the console to its log, with a token if nobody could get in otherwise.
func (a *Admin) openConsole(l console.Log) {
	if a == nil {
		return
	}
	if a.fileTokens.Get().login == "" && l.Authenticate == nil && (!l.Anonymous || a.exposed() || a.exposesSQL()) {
		a.token = rand.Text()
	}
	l.Tokens = func() (string, []string) {
		now := a.fileTokens.Get()
		return cmp.Or(now.login, a.token), now.read
	}
	a.console.SetLog(l)
}

// Show puts a pipeline in the console and the metrics, in place of any of its name; see console.Console.Add.
func (a *Admin) Show(g *dsl.Graph, p *engine.Pipeline) (ended func()) {
	if a == nil {
		return func() {}
	}
	a.pipelines.Store(g.Name, pipemetrics.New(g, p))
	return a.console.Add(g, p)
}

// Remove takes a pipeline that has ended out of the console and the metrics. a may be nil.
func (a *Admin) Remove(name string) {
	if a != nil {
		a.pipelines.Delete(name)
		a.console.Remove(name)
	}
}

// closeConsole sends open pages their last event, for which the log must still be open.
func (a *Admin) closeConsole() {
	if a != nil {
		a.console.Close()
	}
}

// PrintLink prints the console's address. A token goes only to a terminal, since other output
// tends to be collected; otherwise it goes to a file in dir, which Close removes.
func (a *Admin) PrintLink(t *term.Terminal, dir string) {
	if a == nil {
		return
	}
	if a.sqlListener != nil {
		address := a.sqlListener.Addr().String()
		t.Notify("sql", "PostgreSQL clients can connect to "+address, "address", address)
	}
	link := a.link()
	withToken := link + "/#token=" + a.token
	switch {
	case a.exposed() && a.certificates == nil:
		t.Warn("notice", "the console is off: beyond loopback it needs --admin-tls-cert and --admin-tls-key")
	case a.token == "":
		t.Notify("console", "console at "+link, "url", link)
	case t.Live:
		t.Notify("console", "console at "+withToken, "url", link)
	default:
		a.linkFile = filepath.Join(dir, fmt.Sprintf("console-%d.link", a.bound().Port))
		if err := writePrivate(a.linkFile, withToken+"\n"); err != nil {
			t.Warn("notice", "nobody can log in to the console, because its token cannot be saved: "+err.Error())
			return
		}
		t.Notify("console", "console at "+link+" (the link that logs you in is in "+a.linkFile+")", "url", link)
	}
}

// Address returns the console's URL for the other workers, or "" if the console is off. a may be nil.
func (a *Admin) Address() string {
	if a == nil || a.exposed() && a.certificates == nil {
		return ""
	}
	return a.link()
}

// link returns the console's URL. Beyond loopback it prefers a host that the certificate covers, and of
// those this machine's own name: workers may share a certificate.
func (a *Admin) link() string {
	if a.advertise != "" {
		return a.advertise
	}
	host := a.bound().IP.String()
	if a.exposed() && a.certificates != nil && a.certificates.Leaf().VerifyHostname(host) != nil {
		leaf := a.certificates.Leaf()
		host = "localhost"
		if own, err := os.Hostname(); err == nil && leaf.VerifyHostname(own) == nil {
			host = own
		} else if len(leaf.DNSNames) > 0 && !strings.HasPrefix(leaf.DNSNames[0], "*") {
			host = leaf.DNSNames[0]
		} else if len(leaf.IPAddresses) > 0 {
			host = leaf.IPAddresses[0].String()
		}
	}
	return a.scheme() + "://" + net.JoinHostPort(host, strconv.Itoa(a.bound().Port))
}

// writePrivate replaces a file with one that only its owner can read.
func writePrivate(path, text string) error {
	_ = os.Remove(path) // writing to a leftover would keep its permissions
	return writeNew(path, []byte(text), 0o600)
}
