// Package remote connects a command to brokers: the connection flags, the profiles that keep them,
// and advice when a connection or a request fails. It knows nothing of running a node.
package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
)

// DefaultListen is where a node listens and where clients look for one.
const DefaultListen = "127.0.0.1:9092"

// Cluster is the brokers that a command talks to, as its flags or a profile name them.
type Cluster struct {
	term           *term.Terminal
	Brokers        string
	Profile        string
	ClientID       string // "" for the default
	origin         string // where brokers came from, if not from its flag
	Timeout        time.Duration
	Security       Security
	registry       registryFlags
	silent         bool // print no notices or warnings
	hasTimeoutFlag bool // the command has a --timeout flag

	credentials *client.ConnectOptions // kept for further connections: a pipe can be read only once
}

// defaultTimeout is how long a command tries to connect.
const defaultTimeout = 10 * time.Second

// New returns a cluster that reports to t. Commands can share it, since only one of them runs.
func New(t *term.Terminal) *Cluster { return &Cluster{term: t, Timeout: defaultTimeout} }

// AddFlags adds the connection flags.
func (r *Cluster) AddFlags(c *cobra.Command) {
	c.Flags().StringVarP(&r.Brokers, "brokers", "b", DefaultListen, "bootstrap brokers (host:port,...); overrides MILLRACE_BROKERS and the current profile")
	r.profileFlag(c, "take the connection flags from this profile, or none (default: MILLRACE_PROFILE, or the current one)")
	r.hasTimeoutFlag = true
	term.DurationVar(c.Flags(), &r.Timeout, "timeout", defaultTimeout, "how long to try connecting to the brokers")
	r.Security.AddFlags(c)
}

// Parent is term.Parent for commands that all connect to r. It adds the connection flags to each.
func (r *Cluster) Parent(use, short string, children ...*cobra.Command) *cobra.Command {
	for _, c := range children {
		r.AddFlags(c)
	}
	return term.Parent(use, short, children...)
}

// seeds parses a broker list. The port defaults to 9092.
func seeds(brokers string) ([]string, error) {
	var all []string
	for _, b := range strings.Split(brokers, ",") {
		b = strings.TrimSpace(b)
		if b == "" {
			continue
		}
		if !strings.Contains(b, ":") {
			b += ":9092"
		}
		_, port, err := net.SplitHostPort(b)
		if n, perr := strconv.ParseUint(port, 10, 16); err != nil || perr != nil || n == 0 {
			return nil, term.Usagef("--brokers has %q: write host:port, with a port from 1 to 65535 and any IPv6 address in brackets", b)
		}
		all = append(all, b)
	}
	if len(all) == 0 {
		return nil, term.Usagef("--brokers is empty: name at least one host:port")
	}
	return all, nil
}

// Connect connects and authenticates to the brokers.
func (r *Cluster) Connect(ctx context.Context) (_ *client.Connection, err error) {
	defer func() { err = r.withOrigin(err) }()
	addrs, err := seeds(r.Brokers)
	if err != nil {
		return nil, err
	}
	if r.credentials == nil {
		notice := time.AfterFunc(waitNoticeDelay, r.announceWait)
		defer notice.Stop()
		loaded, err := r.Security.load(cmp.Or[io.Reader](r.term.In, os.Stdin), r.term.Logger())
		if err != nil {
			return nil, err
		}
		if err := r.Security.checkClearText(loaded.Security, addrs); err != nil {
			return nil, err
		}
		r.credentials = &loaded
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	o := *r.credentials
	o.Seeds = addrs
	o.ClientID = r.ClientID
	conn, err := client.Connect(ctx, o)
	switch {
	case errors.Is(err, client.ErrCredentials):
		return nil, err
	case errors.Is(err, client.ErrAuthentication) && o.Security.SASL != nil:
		return nil, fmt.Errorf("%w (check the token or the keys: whether they have expired, and are meant for this cluster)", err)
	case err != nil:
		return nil, explainConnectError(r.Brokers, err)
	}
	return conn, nil
}

// waitNoticeDelay is how long a command waits silently for a broker.
const waitNoticeDelay = 1500 * time.Millisecond

func (r *Cluster) announceWait() {
	hint := ""
	if r.hasTimeoutFlag {
		hint = " (--timeout)"
	}
	if !r.silent {
		fmt.Fprintf(r.term.Errors(), "millrace: waiting for a broker at %s; trying for %v%s\n", r.Brokers, r.Timeout, hint)
	}
}

// hints maps connection errors to advice. The first match wins.
var hints = []struct {
	cause error
	hint  string
}{
	{client.ErrAuthentication, "check --user and the password, in --password-file or the variable " + passwordVariable},
	{client.ErrMechanism, "choose another with --sasl-mechanism: " + strings.Join(mechanisms, ", ")},
	{client.ErrNoAuthentication, "leave out --user, or use the port of a listener with SASL"},
	{client.ErrOtherName, "connect to a name in the certificate, or set --tls-server-name"},
	{client.ErrExpired, "renew the broker's certificate; if it is valid, check this machine's clock"},
	{client.ErrUntrusted, "pass the CA that signed it with --tls-ca FILE"},
	{client.ErrWantsCertificate, "provide one with --tls-cert FILE and --tls-key FILE"},
	{client.ErrCertificateRefused, "use --tls-cert and --tls-key with a valid certificate, signed by a CA in the broker's --tls-client-ca"},
	{client.ErrPlaintextBroker, "leave out the --tls flags, or use the port of a listener with TLS"},
	{client.ErrHungUpOnTLS, "leave out the --tls flags, or use the port of a listener with TLS"},
	{client.ErrTLSBroker, "add --tls, or --tls-ca FILE with the CA that signed its certificate"},
	{client.ErrHungUpOnPlaintext, "add --tls, or --tls-ca FILE with the CA that signed its certificate"},
	{client.ErrHungUpOnNobody, "add --user and --password-file, or --tls-cert and --tls-key if the listener requires certificates"},
	{client.ErrNotKafka, "use the port of a Kafka listener, 9092 by default"},
	{client.ErrSilent, "check that this is a Kafka listener, not an HTTP port such as --admin-listen; if it uses TLS, add --tls or --tls-ca FILE"},
	{client.ErrHungUp, "see the broker's log messages; the listener may require a certificate (--tls-cert, --tls-key) or a user (--user)"},
}

// explainConnectError adds advice to a connection error.
func explainConnectError(brokers string, err error) error {
	for _, h := range hints {
		if errors.Is(err, h.cause) {
			return fmt.Errorf("%w (%s)", err, h.hint)
		}
	}
	hint := "is a node running there? millrace server starts one"
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		hint = "check the name in --brokers"
	}
	return fmt.Errorf("no broker at %s answers: %w (%s)", brokers, networkCause(err), hint)
}

// networkCause strips the redundant address from a DNS or dial error.
func networkCause(err error) error {
	var lookup *net.DNSError
	var dial *net.OpError
	switch {
	case errors.As(err, &lookup):
		return fmt.Errorf("%s: %s", lookup.Name, lookup.Err)
	case errors.As(err, &dial):
		return dial.Err
	}
	return err
}
