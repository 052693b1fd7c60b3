package pg

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/netconf"
)

func TestParseName(t *testing.T) {
	for text, want := range map[string]string{
		`Orders`: `"public"."orders"`, `shop.Größe`: `"shop"."größe"`, `"a.b"."x""; DROP"`: `"a.b"."x""; DROP"`,
		``: "", `a.b.c`: "", `a b`: "", `"a`: "", `""`: "", strings.Repeat("x", 64): "",
	} {
		name, err := ParseName(text)
		if (err != nil) != (want == "") || err == nil && name.SQL() != want {
			t.Errorf("%s: got %s, %v; want %s", text, name.SQL(), err, want)
		}
		if again, _ := ParseName(name.String()); err == nil && again != name {
			t.Errorf("%s is shown as %s", text, name)
		}
	}
}

func TestAPasswordFileIsReadOnlyIfTheURLNamesIt(t *testing.T) {
	home := t.TempDir()
	file := filepath.Join(home, ".pgpass")
	if err := os.WriteFile(file, []byte("*:*:*:*:filed\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", home)
	t.Setenv("PGPASSWORD", "")
	for url, want := range map[string]string{
		"postgres://u@127.0.0.1/db": "", "postgres://u:a?b@127.0.0.1?sslmode=disable": "a?b", "postgres://u@127.0.0.1/db?passfile=" + file: "filed",
	} {
		if config, err := (Target{URL: url}).config(Session{}); err != nil || config.Password != want {
			t.Errorf("%s: got %+v, %v; want the password %q", url, config, err, want)
		}
	}
}

func TestATLSBlockLeavesNoPlainFallback(t *testing.T) {
	config, err := Target{URL: "postgres://u@127.0.0.1/db?sslmode=prefer", TLS: netconf.TLS{Set: true}}.config(Session{})
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range append(config.Fallbacks, &pgconn.FallbackConfig{TLSConfig: config.TLSConfig}) {
		if c := host.TLSConfig; c == nil || c.InsecureSkipVerify || c.ServerName != "127.0.0.1" {
			t.Errorf("a host has the configuration %+v", c)
		}
	}
}

// With a remote host and no sslmode, the password and the rows travelled in clear text if the server offered no TLS.
func TestAnotherMachineIsVerifiedUnlessAModeIsStated(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("PGHOST", "db.test")
	for _, c := range []struct {
		url, variable string
		verified      bool
	}{
		{"u@db.test/db", "", true}, {"/db", "", true}, {"u@localhost,db.test/db", "", true}, {"u@localhost/db?host=db.test", "", true},
		{"u:a?sslmode=disable&@db.test/db", "", true}, {"u@db.test/db?sslmode=", "prefer", true}, {"u@db.test/db?sslnegotiation=direct", "", true},
		{"u@db.test/db?sslmode=prefer", "", false}, {"u@db.test/db?sslmode=require", "", false}, {"u@db.test/db", "disable", false},
		{"u@localhost/db", "", false}, {"u@[::1],127.0.0.1/db", "", false}, {"/db?host=/run/postgresql", "", false},
	} {
		t.Setenv("PGSSLMODE", c.variable)
		config, err := Target{URL: "postgres://" + c.url}.config(Session{})
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		for _, to := range append(config.Fallbacks, &pgconn.FallbackConfig{Host: config.Host, TLSConfig: config.TLSConfig}) {
			if got := to.TLSConfig != nil && !to.TLSConfig.InsecureSkipVerify && to.TLSConfig.ServerName == to.Host; got != c.verified {
				t.Errorf("%+v: %s is verified: %t", c, to.Host, got)
			}
		}
	}
}

func TestABadURLIsNotShown(t *testing.T) {
	_, err := Target{URL: "postgres://u:hunter2@127.0.0.1:port/db"}.Connect(t.Context(), Session{})
	if _, ok := errors.AsType[*connectors.SetupError](err); !ok || strings.Contains(err.Error(), "127.0.0.1") {
		t.Errorf("got %v", err)
	}
}

func TestClassify(t *testing.T) {
	for code, outage := range map[string]bool{"57P01": true, "40001": true, "55006": true, "28P01": false, "42P01": false, "23505": false} {
		err := Classify(Classify(&pgconn.PgError{Code: code}))
		if _, setup := errors.AsType[*connectors.SetupError](err); setup == outage || errors.Is(err, connectors.ErrTransient) != outage || Code(err) != code {
			t.Errorf("%s: got %#v", code, err)
		}
	}
	if err := Classify(io.ErrUnexpectedEOF); !errors.Is(err, connectors.ErrTransient) {
		t.Errorf("a lost connection gives %#v", err)
	}
}

// A source behind PgBouncer was retried like an outage, with the advice to check that the server runs.
func TestAPoolerThatRefusesReplicationIsAWrongSetup(t *testing.T) {
	err := Classify(&pgconn.PgError{Severity: "FATAL", Code: "08P01", Message: "unsupported startup parameter: replication"})
	if setup, ok := errors.AsType[*connectors.SetupError](err); !ok || errors.Is(err, connectors.ErrTransient) || !strings.Contains(setup.Fix, "direct connection") {
		t.Errorf("got %v", err)
	}
}
