package pgwire

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

func TestStartup(t *testing.T) {
	withServer(t, func(f *fixture) {
		later := startup("_pq_.compression", "on", "TimeZone", "asia/tokyo")
		later.ProtocolVersion = 3<<16 | 9999
		got := f.clientOf(f.dial()).exchange(later)
		if !strings.HasPrefix(got, "NegotiateProtocolVersion; AuthenticationOk") || !strings.Contains(got, "TimeZone=Asia/Tokyo") {
			f.Errorf("got %s", got)
		}
		for want, m := range map[string]pgproto3.FrontendMessage{
			"0A000": startup("replication", "database"),
			"22023": startup("options", "-c timezone=nowhere"),
			"28000": startup("user", ""),
			"08P01": startup("application_name", strings.Repeat("x", maxLoginBytes)),
		} {
			c := f.clientOf(f.dial())
			c.expect("FATAL "+want+"; closed", m)
		}
	})
}

func TestPassword(t *testing.T) {
	withServer(t, func(f *fixture) {
		for password, want := range map[string]string{"secret": "AuthenticationOk", "guess": "FATAL 28P01", strings.Repeat("x", maxLoginBytes): "FATAL 54000"} {
			c := f.clientOf(f.dial())
			c.expect("AuthenticationCleartextPassword", startup("user", "anna"))
			if got := c.exchange(&pgproto3.PasswordMessage{Password: password}); !strings.HasPrefix(got, want) {
				f.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

func TestCertificateMakesTLSNecessary(t *testing.T) {
	withServer(t, func(f *fixture) {
		public, private, _ := ed25519.GenerateKey(nil)
		template := &x509.Certificate{DNSNames: []string{"localhost"}, NotAfter: time.Now().Add(time.Hour)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
		if err != nil {
			f.Fatal(err)
		}
		certificate, _ := x509.ParseCertificate(der)
		roots := x509.NewCertPool()
		roots.AddCert(certificate)
		f.how.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
		f.clientOf(f.dial()).expect("FATAL 28000; closed", startup())

		conn := f.dial()
		for _, step := range []struct {
			request pgproto3.FrontendMessage
			want    byte
		}{{&pgproto3.GSSEncRequest{}, 'N'}, {&pgproto3.SSLRequest{}, 'S'}} {
			request, _ := step.request.Encode(nil)
			answer := make([]byte, 1)
			_, _ = conn.Write(request)
			if _, err := io.ReadFull(conn, answer); err != nil || answer[0] != step.want {
				f.Fatalf("got %q, %v", answer, err)
			}
		}
		encrypted := tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: "localhost"})
		if err := encrypted.Handshake(); err != nil {
			f.Fatal(err)
		}
		c := f.clientOf(encrypted)
		c.exchange(startup())
		c.expect("", query("select hang"))
		f.clientOf(f.dial()).expect("closed", &pgproto3.CancelRequest{ProcessID: c.key.ProcessID, SecretKey: c.key.SecretKey})
		c.expect("ERROR 57014; I")
	})
}

func TestConnectionsAreBounded(t *testing.T) {
	withServer(t, func(f *fixture) {
		first := f.connect()
		var silent []*client
		for range maxSessions {
			silent = append(silent, f.clientOf(f.dial()))
		}
		f.clientOf(f.dial()).expect("closed")
		time.Sleep(loginTimeout)
		silent[0].expect("closed")
		for range maxSessions - 1 {
			f.connect()
		}
		f.clientOf(f.dial()).expect("FATAL 53300; closed", startup())
		time.Sleep(24 * time.Hour)
		first.expect("closed", &pgproto3.Terminate{})
		f.connect()
	})
}
