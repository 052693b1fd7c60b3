package mysqlconn

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/operators/spec"
)

// sslMode is the url's parameter ssl-mode, as in MySQL's clients.
type sslMode int

const (
	disabled sslMode = iota
	preferred
	required
	verifyCA
	verifyIdentity
)

var sslModes = []string{"DISABLED", "PREFERRED", "REQUIRED", "VERIFY_CA", "VERIFY_IDENTITY"}

var errURL = errors.New("url must be mysql://user:password@host:3306/database, with special characters percent-encoded")

// Fields returns the options url, table and tls, followed by more.
func Fields(more ...spec.Field) []spec.Field {
	return append([]spec.Field{
		{Name: "url", Type: spec.String, Required: true, Secret: true, Doc: "the database, as `mysql://user:password@host:3306/database`"},
		{Name: "table", Type: spec.String, Required: true, Doc: "the table, as in SQL: `orders` or `shop.orders`; the default database is that of the url"},
		netconf.TLSField,
	}, more...)
}

// Target is a table of a server.
type Target struct {
	URL   string // secret; the first one, from which names are derived
	TLS   netconf.TLS
	Table Name

	renewed *renew.Value[string] // the URL for new connections; nil without Plan
}

// Plan reads the options of Fields. It opens no file.
func Plan(cfg spec.Config) (t Target, err error) {
	url, table := cfg.Get("url"), cfg.Get("table")
	if t.TLS, err = netconf.PlanTLS(cfg); err != nil {
		return t, err
	}
	t.URL = url.Text
	e, err := t.endpoint()
	if err != nil {
		return t, spec.Errorf(url.Pos, "bad-value", "%v", err)
	}
	if !table.Set { // the option tables names them
		t.Table.Database = e.database
	} else if t.Table, err = parseName(table.Text, e.database); err != nil {
		return t, spec.Errorf(table.Pos, "bad-value", "table %s: %v", table.Show(), err)
	}
	t.renewed, err = netconf.PlanSecrets(cfg, netconf.Database, t.checkedURL)
	return t, err
}

func (t Target) checkedURL(cfg spec.Config) (string, error) {
	t.URL = cfg.Get("url").Text
	_, err := t.endpoint()
	return t.URL, err
}

// ParseTarget is Plan for a command's arguments. Without a table, the result has only the url's database, if any.
func ParseTarget(url, table string) (Target, error) {
	t := Target{URL: url}
	e, err := t.endpoint()
	t.Table.Database = e.database
	if err != nil || table == "" {
		return t, err
	}
	if t.Table, err = parseName(table, e.database); err != nil {
		return t, fmt.Errorf("table %q: %w", table, err)
	}
	return t, nil
}

// Address is equal for targets that can share a connection. It has no password.
func (t Target) Address() string {
	e, _ := t.endpoint() // Plan has checked it
	return fmt.Sprintf("%q@%s %s %+v", e.user, net.JoinHostPort(e.host, e.port), sslModes[e.mode], e.tls)
}

// endpoint is a parsed url, with its defaults.
type endpoint struct {
	user, password, host, port, database string

	mode sslMode
	tls  netconf.TLS
}

// endpoint quotes nothing in its errors, since any part of a malformed url can belong to the password.
func (t Target) endpoint() (e endpoint, err error) {
	u, err := url.Parse(t.URL)
	if err != nil || u.Scheme != "mysql" && u.Scheme != "mariadb" || u.User.Username() == "" || u.Hostname() == "" ||
		u.Fragment != "" || strings.Contains(u.EscapedPath(), "@") {
		return e, errURL
	}
	e = endpoint{user: u.User.Username(), host: strings.ToLower(u.Hostname()), port: cmp.Or(u.Port(), "3306"),
		database: strings.TrimPrefix(u.Path, "/"), tls: t.TLS}
	e.password, _ = u.User.Password()
	parameters, err := url.ParseQuery(u.RawQuery)
	if _, badPort := strconv.ParseUint(e.port, 10, 16); err != nil || badPort != nil {
		return e, errURL
	}
	err = e.setTLS(parameters)
	return e, err
}

func (e *endpoint) setTLS(parameters url.Values) error {
	for name, values := range parameters {
		if name != "ssl-mode" && name != "ssl-ca" || len(values) > 1 {
			return errors.New("url takes only the parameters ssl-mode and ssl-ca, once each; remove the others")
		}
	}
	e.tls.CA = cmp.Or(e.tls.CA, parameters.Get("ssl-ca"))
	switch mode := sslMode(slices.Index(sslModes, strings.ToUpper(parameters.Get("ssl-mode")))); {
	case mode >= 0:
		e.mode = mode
	case parameters.Has("ssl-mode"):
		return errors.New("the url's ssl-mode must be one of " + strings.Join(sslModes, ", "))
	case !e.tls.Set && e.tls.CA == "" && netconf.IsLoopback(e.host):
		e.mode = preferred
	default:
		e.mode = verifyIdentity
	}
	switch {
	case e.tls.Set && e.mode < required, e.tls.CA != "" && e.mode < verifyCA:
		return errors.New("the url's ssl-mode would ignore the certificates that are configured; remove it or them")
	case e.mode == verifyCA && e.tls.CA == "": // a public authority signs for anyone
		return errors.New("the url's ssl-mode=VERIFY_CA needs the server's authority; name it in tls.ca")
	}
	return nil
}

// config selects no database, so that a user without rights can connect and be told which are missing.
func (t Target) config(dir string) (*mysql.Config, error) {
	t.URL = cmp.Or(t.renewed.Get(), t.URL)
	e, err := t.endpoint()
	if err != nil {
		return nil, &connectors.SetupError{Problem: err.Error(), Fix: "correct the url"}
	}
	c := mysql.NewConfig()
	c.User = e.user
	c.Passwd = e.password
	c.Net = "tcp"
	c.Addr = net.JoinHostPort(e.host, e.port)
	c.Logger, c.ConnectionAttributes = &mysql.NopLogger{}, "program_name:millrace"
	c.MaxAllowedPacket = 0 // the server's
	c.AllowFallbackToPlaintext, c.AllowCleartextPasswords = e.mode == preferred, e.mode >= verifyCA
	if e.mode == disabled {
		return c, nil
	}
	if c.TLS, err = e.tls.Client(dir); err != nil {
		return nil, err
	}
	c.TLS.ServerName, c.TLS.InsecureSkipVerify = cmp.Or(e.tls.ServerName, e.host), e.mode != verifyIdentity
	if e.mode == verifyCA {
		c.TLS.VerifyConnection = func(s tls.ConnectionState) error { return verifyChain(s.PeerCertificates, c.TLS.RootCAs) }
	}
	return c, nil
}

// outcome classifies the result of an attempt to connect.
func (t Target) outcome(dir string, err error) error {
	e, _ := t.endpoint() // config has checked it
	switch err := e.tls.Outcome(dir, err); {
	case slices.Contains(refusedLogins, Code(err)):
		return netconf.Refusal(t.renewed, classify(err))
	case err != nil:
		return classify(err)
	}
	t.renewed.Accepted()
	return nil
}

// verifyChain ignores the name. The certificate that MySQL generates for itself has none.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool) error {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, certificate := range chain[1:] {
		options.Intermediates.AddCert(certificate)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}
