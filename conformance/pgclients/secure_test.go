package pgclients

import (
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
)

const (
	password = "the password of every user"
	token    = "a-token-for-an-application"
)

// secureShop is the shop on a node with TLS, users and ACLs.
type secureShop struct {
	at           server
	ca           string
	passwordFile string
	asAdmin      []string // the flags that reach the log
}

func TestSecureNode(t *testing.T) {
	s := startSecureShop(t)
	t.Run("logins", s.logIn)
	t.Run("rights", s.revoke)
	t.Run("limits", s.exceedLimits)
}

func startSecureShop(t *testing.T) *secureShop {
	certs, brokers := t.TempDir(), "127.0.0.1:"+rig.FreePort(t)
	rig.Must(t, "cert", "init", "--dir", certs)
	cert, key := filepath.Join(certs, "server.pem"), filepath.Join(certs, "server.key")
	at, flags := sqlFlags(t)
	s := &secureShop{at: at, ca: filepath.Join(certs, "ca.pem"), passwordFile: rig.WriteFile(t, "password", password)}
	s.asAdmin = []string{"--brokers", brokers, "--tls-ca", s.ca, "--user", "admin", "--password-file", s.passwordFile}
	flags = append(flags, "--listen", "sasl_ssl://"+brokers, "--tls-cert", cert, "--tls-key", key, "--admin-tls-cert", cert, "--admin-tls-key", key,
		"--first-user", "admin", "--first-user-password-file", s.passwordFile, "--authorize",
		"--admin-token-file", rig.WriteFile(t, "tokens", token), "--query-memory", "128MiB")
	startShop(t, flags, s.asAdmin...)
	awaitShop(t, s.url("admin", password))
	return s
}

func (s *secureShop) url(user, password string) string {
	return fmt.Sprintf("postgres://%s@%s/shop?sslmode=verify-full&sslrootcert=%s", url.UserPassword(user, password), s.at, s.ca)
}

func (s *secureShop) admin(t *testing.T, args ...string) {
	t.Helper()
	rig.Must(t, slices.Concat(args, s.asAdmin)...)
}

func (s *secureShop) logIn(t *testing.T) {
	for _, c := range []struct{ name, url, want string }{
		{"a user", s.url("admin", password), "41791.75"},
		{"a token", s.url("token", token), "41791.75"},
		{"a wrong password", s.url("admin", "wrong"), "the user or the password is wrong"},
		{"a wrong token", s.url("token", "wrong"), "the token is wrong"},
		{"an unknown user", s.url("nobody", password), "the user or the password is wrong"},
		{"no password", s.url("anonymous", ""), "no password supplied"},
		{"no TLS", strings.Replace(s.url("admin", password), "verify-full", "disable", 1), "TLS"},
	} {
		out, err := s.at.command(t, install.Need(t, "psql"), "-XAtw", "-c", "SELECT max(revenue) FROM totals", c.url).CombinedOutput()
		if !strings.Contains(string(out), c.want) || (err == nil) != (c.want == "41791.75") {
			t.Errorf("with %s, psql ends with %v and prints %q; want %q", c.name, err, out, c.want)
		}
	}
}

// revoke changes the rights of an open session, whose statement is prepared and whose rows are held.
func (s *secureShop) revoke(t *testing.T) {
	s.admin(t, "user", "create", "anna", "--new-password-file", s.passwordFile)
	anna := connect(t, s.url("anna", password))
	change := func(verb, topic string) {
		s.admin(t, "acl", verb, "--allow", "User:anna", "--operation", "read", "--topic", topic)
	}
	wantCount(t, anna, "totals", "42501")
	for _, topic := range []string{"totals", "shop.pipeline-status"} {
		change("create", topic)
	}
	wantCount(t, anna, "totals", "3")
	wantCount(t, connect(t, s.url("admin", password)), "sales", "1000")
	wantCount(t, anna, "sales", "42501")
	wantCount(t, anna, "totals JOIN sales USING (city)", "42501")
	for _, topic := range []string{"totals", "shop.pipeline-status"} {
		change("delete", topic)
		wantCount(t, anna, "totals", "42501")
		change("create", topic)
		wantCount(t, anna, "totals", "3")
	}
	s.admin(t, "user", "delete", "anna")
	wantCount(t, anna, "totals", "28000")
}

func (s *secureShop) exceedLimits(t *testing.T) {
	greedy, other := connect(t, s.url("admin", password)), connect(t, s.url("admin", password))
	meanwhile := func() {
		for range 20 {
			wantCount(t, other, "sales", "1000")
		}
	}
	if state := stateOf(runCanceled(t, greedy, meanwhile)); state != "57014" {
		t.Errorf("the cancelled query ends with %s", state)
	}
	wantCount(t, greedy, "totals", "3")

	oversized := make(chan error, 1)
	go func() {
		_, err := greedy.Exec(t.Context(), "SELECT count(*) FROM sales WHERE upper(repeat(city, 200000)) = city")
		oversized <- err
	}()
	meanwhile()
	if err := <-oversized; stateOf(err) != "53000" || !strings.Contains(err.Error(), "--query-memory") {
		t.Errorf("the oversized query ends with %v", err)
	}
	wantCount(t, greedy, "totals", "3")

	// The node and its pipeline still work.
	fillShop(t, s.asAdmin...)
	rig.Until(t, func() error { return checkCount(t, other, "sales", "2000") })
}

// wantCount expects the number of a table's rows, or a SQLSTATE.
func wantCount(t *testing.T, conn *pgx.Conn, table, want string) {
	t.Helper()
	if err := checkCount(t, conn, table, want); err != nil {
		t.Error(err)
	}
}

func checkCount(t *testing.T, conn *pgx.Conn, table, want string) error {
	var got string
	err := conn.QueryRow(t.Context(), "SELECT count(*)::text FROM "+table).Scan(&got)
	if err != nil {
		got = stateOf(err)
	}
	if got != want {
		return fmt.Errorf("%s gives %s (%v), want %s", table, got, err, want)
	}
	return nil
}
