package renew

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"
)

// identity is a certificate that is its own authority, as PEM.
type identity struct{ cert, key string }

func newIdentity(ip string) identity {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{NotAfter: time.Now().AddDate(1, 0, 0), IPAddresses: []net.IP{net.ParseIP(ip)}}
	encode := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	return identity{
		encode("CERTIFICATE", must(x509.CreateCertificate(rand.Reader, template, template, public, private))),
		encode("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(private))),
	}
}

// side is a TLS with its files.
type side struct {
	TLS
	dir string
}

func newSide(t *testing.T, own identity, trusted string) *side {
	s, quiet := &side{dir: t.TempDir()}, slog.New(slog.DiscardHandler)
	s.set(own, trusted)
	s.Pair = must(KeyPair(s.dir+"/cert", s.dir+"/key", quiet))
	s.Authorities = must(Authorities(s.dir+"/ca", quiet))
	return s
}

// set replaces the files, and spares the test the Interval.
func (s *side) set(own identity, trusted string) {
	write(s.dir+"/cert", own.cert)
	write(s.dir+"/key", own.key)
	write(s.dir+"/ca", trusted)
	s.Pair.Refused()
	s.Authorities.Refused()
}

// serve requires client certificates, and closes each connection after one request.
func (s *side) serve(t *testing.T) (url string) {
	s.ClientAuth = tls.RequireAndVerifyClientCert
	web := httptest.NewUnstartedServer(http.NotFoundHandler())
	web.Listener, web.Config.ErrorLog = s.Serve(web.Listener), slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
	web.Config.SetKeepAlivesEnabled(false)
	web.Start()
	t.Cleanup(web.Close)
	return "https://" + web.Listener.Addr().String()
}

func get(through http.RoundTripper, url string) error {
	response, err := (&http.Client{Transport: through}).Get(url)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

func TestBothSidesFollowTheirFiles(t *testing.T) {
	old, next := newIdentity("127.0.0.1"), newIdentity("127.0.0.1")
	server, client := newSide(t, old, old.cert), newSide(t, old, next.cert)
	url, transport := server.serve(t), &Transport{TLS: &client.TLS, Template: &http.Transport{}}
	if err := get(transport, url); !errors.As(err, new(*tls.CertificateVerificationError)) {
		t.Fatalf("a server that was never trusted: %v", err)
	}
	misnamed := newIdentity("127.0.0.2")
	for _, step := range []struct {
		name          string
		side          *side
		own           identity
		trusted, want string
	}{
		{"the right authority", client, old, old.cert, "<nil>"},
		{"a certificate before its key", server, identity{next.cert, old.key}, old.cert, "<nil>"},
		{"half a chain", server, identity{next.cert + old.cert[:99], next.key}, old.cert, "<nil>"},
		{"half a bundle", client, old, next.cert + old.cert[:99], "<nil>"},
		{"the server is first", server, next, old.cert, "add its authority to"},
		{"the client follows", client, old, next.cert, "<nil>"},
		{"the client's authority is removed", server, next, next.cert, url},
		{"the client is renewed", client, next, next.cert + misnamed.cert, "<nil>"},
		{"a trusted certificate of another host", server, misnamed, next.cert, "not 127.0.0.1"},
	} {
		step.side.set(step.own, step.trusted)
		if err := get(transport, url); !strings.Contains(fmt.Sprint(err), step.want) || errors.As(err, new(*tls.CertificateVerificationError)) {
			t.Fatalf("%s: got %v, want %s", step.name, err, step.want)
		}
	}
}

func TestNoSessionOutlivesItsAuthority(t *testing.T) {
	old := newIdentity("127.0.0.1")
	server := newSide(t, old, old.cert)
	url, transport := server.serve(t), &http.Transport{TLSClientConfig: server.Config().Clone()}
	transport.TLSClientConfig.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	must(0, get(transport, url))
	server.set(old, newIdentity("127.0.0.1").cert)
	if get(transport, url) == nil {
		t.Error("the client of a removed authority is served")
	}
}

func TestTransportKeepsHTTP2AndItsConnection(t *testing.T) {
	seen := make(chan string, 2)
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { seen <- r.Proto + r.RemoteAddr }))
	web.EnableHTTP2 = true
	web.StartTLS()
	defer web.Close()
	pool := x509.NewCertPool()
	pool.AddCert(web.Certificate())
	transport := &Transport{TLS: &TLS{Authorities: Fixed(pool)}, Template: &http.Transport{ForceAttemptHTTP2: true}}
	defer transport.CloseIdleConnections()
	must(0, errors.Join(get(transport, web.URL), get(transport, web.URL)))
	if a, b := <-seen, <-seen; a != b || !strings.HasPrefix(a, "HTTP/2") {
		t.Errorf("requests came as %s and %s", a, b)
	}
}

func TestTheSystemsFileGainsAnAuthority(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("SSL_CERT_FILE is for Linux")
	}
	own := newIdentity("127.0.0.1")
	url, client := newSide(t, own, own.cert).serve(t), newSide(t, own, newIdentity("127.0.0.1").cert)
	t.Setenv("SSL_CERT_FILE", client.dir+"/ca")
	client.Authorities = SystemAuthorities()
	transport := &Transport{TLS: &client.TLS, Template: &http.Transport{}}
	before := get(transport, url)
	client.set(own, own.cert)
	if after := get(transport, url); before == nil || after != nil {
		t.Errorf("before: %v; after: %v", before, after)
	}
}
