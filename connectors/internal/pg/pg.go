// Package pg holds what the PostgreSQL source and sink share: their options, connections, names, errors
// and the catalog's description of a table.
package pg

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/operators/spec"
)

// RepeatedSettings repeats startup settings for one transaction, since a proxy can drop them, as Neon's does.
const RepeatedSettings = "SET LOCAL timezone = 'UTC'; SET LOCAL datestyle = ISO; SET LOCAL standard_conforming_strings = on"

// LocalSettings adds the settings that a connection pooler refuses at startup.
// With row_security off, a policy that would hide rows is an error.
const LocalSettings = RepeatedSettings + "; SET LOCAL bytea_output = hex; SET LOCAL extra_float_digits = 3; SET LOCAL intervalstyle = postgres; SET LOCAL row_security = off"

// startupSettings fix the text of values and literals. PgBouncer tracks all of them.
var startupSettings = map[string]string{
	"client_encoding": "UTF8", "datestyle": "ISO", "timezone": "UTC", "standard_conforming_strings": "on",
}

// userParts matches the places of a URL that can name the user.
var userParts = regexp.MustCompile(`^\w+://[^:@/?]*|[?&]user=[^&]*`)

const (
	connectTimeout = 10 * time.Second
	closeTimeout   = time.Second
)

// Fields returns the options url, table and tls, followed by more.
func Fields(more ...spec.Field) []spec.Field {
	return append([]spec.Field{
		{Name: "url", Type: spec.String, Required: true, Secret: true, Doc: "the database, as `postgres://user:password@host:5432/database`"},
		{Name: "table", Type: spec.String, Required: true, Doc: "the table, as in SQL: `orders`, `shop.orders` or `'\"Orders\"'`; the default schema is public"},
		netconf.TLSField,
	}, more...)
}

// Target is a table of a database.
type Target struct {
	URL   string // secret; the first one, from which names are derived
	TLS   netconf.TLS
	Table Name

	renewed *renew.Value[string] // the URL for new connections; nil without Plan
}

// Plan reads the options of Fields. It opens no file.
func Plan(cfg spec.Config) (t Target, err error) {
	url, table := cfg.Get("url"), cfg.Get("table")
	if t.URL = url.Text; !strings.HasPrefix(t.URL, "postgres://") && !strings.HasPrefix(t.URL, "postgresql://") {
		return t, spec.Errorf(url.Pos, "bad-value", "url must begin with postgres:// or postgresql://")
	}
	if t.Table, err = ParseName(table.Text); err != nil && !cfg.Values["tables"].Set {
		return t, spec.Errorf(table.Pos, "bad-value", "table %s: %v", table.Show(), err)
	}
	if t.renewed, err = netconf.PlanSecrets(cfg, place, func(cfg spec.Config) (string, error) { return cfg.Get("url").Text, nil }); err != nil {
		return t, err
	}
	t.TLS, err = netconf.PlanTLS(cfg)
	return t, err
}

// place is a netconf.Place. It includes the user if that also names the database.
func place(url string) string {
	fixed := netconf.Database(url)
	if strings.TrimSuffix(netconf.Resource(url), "/") == netconf.Server(url) {
		fixed += " " + strings.Join(userParts.FindAllString(url, -1), " ")
	}
	return fixed
}

// Session describes a connection.
type Session struct {
	Dir         string // the base of relative paths
	Application string // shown in pg_stat_activity, up to 63 bytes
	Replication bool   // for logical replication; such a connection takes only queries without arguments
}

// Conn is a connection. The errors of Query and Run are classified; pass those of PgConn to Classify.
type Conn struct{ *pgconn.PgConn }

// Connect opens a connection, and leaves no state in it that a pooler would lose.
func (t Target) Connect(ctx context.Context, s Session) (*Conn, error) {
	config, err := t.config(s)
	if err != nil {
		return nil, err
	}
	conn, err := pgconn.ConnectConfig(ctx, config)
	switch err := Classify(t.TLS.Outcome(s.Dir, err)); {
	case strings.HasPrefix(Code(err), "28"): // the class of refused logins
		return nil, netconf.Refusal(t.renewed, err)
	case err != nil:
		return nil, err
	}
	t.renewed.Accepted()
	return &Conn{conn}, nil
}

func (t Target) config(s Session) (*pgconn.Config, error) {
	config, err := parseURL(cmp.Or(t.renewed.Get(), t.URL))
	if err != nil { // its text quotes the URL
		return nil, &connectors.SetupError{Problem: "the url is not valid, or names a file that cannot be read",
			Fix: "write it as postgres://user:password@host:5432/database, with special characters percent-encoded"}
	}
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, connectTimeout)
	maps.DeleteFunc(config.RuntimeParams, func(name, _ string) bool { return startupSettings[strings.ToLower(name)] != "" })
	maps.Copy(config.RuntimeParams, startupSettings)
	config.RuntimeParams["application_name"] = cmp.Or(s.Application, "millrace")
	delete(config.RuntimeParams, "replication")
	if s.Replication {
		config.RuntimeParams["replication"] = "database"
	}
	if t.TLS.Set {
		err = t.requireTLS(config, s.Dir)
	}
	return config, err
}

// parseURL changes two of libpq's defaults. It reads no ~/.pgpass, with which a pipeline would work for one account
// only; a passfile in the URL comes later, and wins. And without an sslmode, another machine must prove its name.
func parseURL(text string) (*pgconn.Config, error) {
	host := strings.Index(text, "//") + 2
	if i := strings.IndexAny(text[host:], "@/"); i >= 0 {
		host += i
	}
	path, query, _ := strings.Cut(text[host:], "?")
	text = strings.TrimSuffix(text[:host]+path+"?passfile=&"+query, "&")
	config, err := pgconn.ParseConfig(text)
	if err != nil || statesSSLMode(query) || staysOnMachine(config) {
		return config, err
	}
	return pgconn.ParseConfig(text + "&sslmode=verify-full")
}

func statesSSLMode(query string) bool {
	parameters, _ := url.ParseQuery(query) // one that cannot be read is not stated
	if modes := parameters["sslmode"]; modes != nil {
		return modes[len(modes)-1] != ""
	}
	return os.Getenv("PGSSLMODE") != ""
}

// staysOnMachine reports whether all hosts are loopback addresses or Unix sockets.
func staysOnMachine(config *pgconn.Config) bool {
	remote := func(to *pgconn.FallbackConfig) bool {
		network, _ := pgconn.NetworkAddress(to.Host, to.Port)
		return network != "unix" && !netconf.IsLoopback(to.Host)
	}
	return !remote(&pgconn.FallbackConfig{Host: config.Host}) && !slices.ContainsFunc(config.Fallbacks, remote)
}

// requireTLS makes every host of the URL verify its certificate, whatever sslmode says.
func (t Target) requireTLS(config *pgconn.Config, dir string) error {
	base, err := t.TLS.Client(dir)
	if err != nil {
		return err
	}
	first := &pgconn.FallbackConfig{Host: config.Host, Port: config.Port}
	for _, host := range append(config.Fallbacks, first) {
		host.TLSConfig = base.Clone()
		host.TLSConfig.ServerName = cmp.Or(base.ServerName, host.Host)
		host.TLSConfig.NextProtos = []string{"postgresql"}
	}
	config.TLSConfig = first.TLSConfig
	return nil
}

// Run runs statements that have no arguments.
func (c *Conn) Run(ctx context.Context, sql string) error {
	return Classify(c.Exec(ctx, sql).Close())
}

// Query returns the rows of a statement as text, with "" for null. Without arguments, sql may hold several
// statements, and the rows are those of the last.
func (c *Conn) Query(ctx context.Context, sql string, args ...string) ([][]string, error) {
	result, err := c.query(ctx, sql, args)
	if err != nil {
		return nil, Classify(err)
	}
	rows := make([][]string, len(result.Rows))
	for i, row := range result.Rows {
		for _, value := range row {
			rows[i] = append(rows[i], string(value))
		}
	}
	return rows, nil
}

func (c *Conn) query(ctx context.Context, sql string, args []string) (*pgconn.Result, error) {
	if len(args) == 0 {
		results, err := c.Exec(ctx, sql).ReadAll()
		if len(results) == 0 {
			return &pgconn.Result{}, err
		}
		return results[len(results)-1], err
	}
	values := make([][]byte, len(args))
	for i, arg := range args {
		values[i] = append([]byte{}, arg...)
	}
	result := c.ExecParams(ctx, sql, values, nil, nil, nil).Read()
	return result, result.Err
}

// Row is Query for a statement that returns one row.
func (c *Conn) Row(ctx context.Context, sql string, args ...string) ([]string, error) {
	rows, err := c.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	if len(rows) != 1 {
		return nil, errors.New("postgres: a query for one row returned none or several")
	}
	return rows[0], nil
}

// Close ends the connection, which may be nil or closed.
func (c *Conn) Close() {
	if c != nil {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		_ = c.PgConn.Close(ctx) // the socket is closed in any case
	}
}
