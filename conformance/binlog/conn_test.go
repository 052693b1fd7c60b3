//go:build unix

package binlog_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/internal/net/netconf"
)

func testQueries(s *server) {
	ctx, text := s.Context(), "a'b\\'\x00\"😀\\"
	_, err := s.root.Query(ctx, "SELECT * FROM test.nothing")
	if s.fault(err, "nothing"); mysqlconn.Code(err) != 1146 {
		s.Errorf("code %d", mysqlconn.Code(err))
	}
	s.check(s.root.Scan(ctx, "SELECT '', NULL, "+mysqlconn.Literal(text), func(row [][]byte) error {
		if row[0] == nil || row[1] != nil || string(row[2]) != text {
			s.Errorf("got %#v", row)
		}
		return nil
	}))
	for _, size := range []int{1<<24 - 5, 1 << 24} { // one fills a frame exactly, and one begins like the end of the rows
		if got := len(s.row(fmt.Sprintf("SELECT SPACE(%d)", size))[0]); got != size {
			s.Errorf("got %d of %d bytes", got, size)
		}
	}
	s.fault(s.root.Run(ctx, "DO 1; DO 2"), "1064")

	s.is(s.root.Scan(ctx, "SELECT 1", func([][]byte) error { return io.EOF }), io.EOF)
	s.is(s.root.Run(ctx, "DO 1"), connectors.ErrTransient)
	cancelled, cancel := context.WithCancel(ctx)
	conn := s.connect("root")
	defer time.AfterFunc(10*time.Millisecond, cancel).Stop()
	_, err = conn.Query(cancelled, "SELECT SLEEP(600)")
	s.is(err, context.Canceled)
}

func testCatalog(s *server) {
	name := named("a`b'c.é")
	s.run("CREATE TABLE test.parent (id int PRIMARY KEY)", "CREATE VIEW test.view AS SELECT 1 AS a", "CREATE TABLE "+name.SQL()+` (
		a int unsigned AUTO_INCREMENT, b varchar(9) CHARSET big5 NOT NULL DEFAULT '', c int, d int, j json, g int AS (d + 1),
		e enum('it''s', 'a\b', '),', 'unsigned'), t datetime(3) DEFAULT CURRENT_TIMESTAMP(3), PRIMARY KEY (a, b), UNIQUE u (c, d), UNIQUE v (b(2)),
		CONSTRAINT nulls FOREIGN KEY (c) REFERENCES test.parent (id) ON DELETE SET NULL, CONSTRAINT keeps FOREIGN KEY (d) REFERENCES test.parent (id))`,
		"CREATE USER viewer", "GRANT SELECT ON "+name.SQL()+" TO viewer", "GRANT SELECT ON test.view TO viewer")
	conn := s.connect("viewer")
	describe := func(name mysqlconn.Name) *mysqlconn.Table {
		t, err := conn.Table(s.Context(), name)
		s.check(err)
		return t
	}
	if describe(named("parent")) != nil || describe(named("VIEW")) != nil || !describe(named("view")).View {
		s.Error("a hidden table, a missing one or a view is described wrongly")
	}
	t := describe(name)
	slices.SortFunc(t.Unique, func(a, b mysqlconn.Index) int { return strings.Compare(a.Name, b.Name) })
	got := []string{fmt.Sprint(t.Engine, t.Key, t.Unique, t.Cascades)}
	for _, name := range strings.Fields("A b j g e t") {
		c := t.Column(name)
		got = append(got, fmt.Sprint(c.Type, c.NotNull, c.Default, c.Generated, ";", c.Unreadable))
	}
	if want := []string{
		"InnoDB[a b] [{u [c d] false} {v [b] true}] [nulls]",
		"{int 4 0 true []} true true false;",
		"{text 9 0 false []} true true false;has the character set big5",
		"{json 0 0 false []} false false false;",
		"{int 4 0 false []} false false true;",
		`{enum 0 0 false [it's a\b ), unsigned]} false false false;`,
		"{datetime 0 3 false []} false true false;",
	}; !slices.Equal(got, want) {
		s.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

// writeCertificate returns a file with a key and a self-signed certificate for 127.0.0.1.
func writeCertificate(t *testing.T) string {
	key, keyErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "test"}, IPAddresses: []net.IP{{127, 0, 0, 1}},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(0, 0, 1), IsCA: true, BasicConstraintsValid: true}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(keyErr, certErr, err); err != nil {
		t.Fatal(err)
	}
	encode := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	return rig.WriteFile(t, "cert.pem", encode("CERTIFICATE", cert)+encode("PRIVATE KEY", private))
}

// login expects a fault, or success if that is "".
func (s *server) login(url string, tls netconf.TLS, fault string) {
	s.Helper()
	conn, err := mysqlconn.Target{URL: url, TLS: tls}.Connect(s.Context(), "")
	if conn.Close(); fault != "" {
		s.fault(err, fault)
	} else if err != nil {
		s.Errorf("%s: %v", url, err)
	}
}

func testTLS(s *server) {
	s.run("CREATE USER encrypted REQUIRE SSL", "CREATE USER certified REQUIRE X509")
	url, trusted, misnamed := s.url("encrypted"), netconf.TLS{Set: true, CA: s.cert}, netconf.TLS{Set: true, CA: s.cert, ServerName: "other"}
	s.login(url, netconf.TLS{}, "")
	s.login(url, trusted, "")
	s.login(url, misnamed, "tls.server_name")
	s.login(url, netconf.TLS{Set: true}, "tls.ca")
	s.login(url+"?ssl-ca="+s.cert, netconf.TLS{}, "")
	s.login(url+"?ssl-mode=VERIFY_CA", misnamed, "")
	s.login(url+"?ssl-mode=VERIFY_CA", netconf.TLS{Set: true, CA: writeCertificate(s.T)}, "tls.ca")
	s.login(url+"?ssl-mode=required", netconf.TLS{}, "")
	s.login(url+"?ssl-mode=DISABLED", netconf.TLS{}, "requires TLS")
	s.login(s.url("certified"), trusted, "a certificate")
	s.login(s.url("certified"), netconf.TLS{Set: true, CA: s.cert, Cert: s.cert, Key: s.cert}, "")
}

func testLogins(s *server) {
	for _, plugin := range map[string][]string{
		rig.MariaDB: {"mysql_native_password", "ed25519"},
		rig.MySQL8:  {"mysql_native_password", "caching_sha2_password", "sha256_password"},
		rig.MySQL9:  {"caching_sha2_password", "sha256_password"},
	}[s.db.Version] {
		if plugin == "ed25519" && s.root.Run(s.Context(), "INSTALL SONAME 'auth_ed25519'") != nil {
			s.Log("ed25519 is not tried: its plugin is in the package mariadb-server")
			continue
		}
		for _, mode := range []string{"DISABLED", "REQUIRED"} {
			user := plugin + mode
			s.run("CREATE USER " + user + " IDENTIFIED WITH " + plugin + s.either(" BY 'secret@/é'", " USING PASSWORD('secret@/é')"))
			s.login(s.url(user+":secret")+"?ssl-mode="+mode, netconf.TLS{}, "correct the user and password")
			for range 2 { // the second finds the server's cache filled
				s.login(s.url(user+":secret%40%2F%C3%A9")+"?ssl-mode="+mode, netconf.TLS{}, "")
			}
		}
	}
}
