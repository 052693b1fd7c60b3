package log

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestTLS produces and consumes with TLS, and a megabyte of it in one fetch: a
// response that leaves in pieces must come out as one.
func TestTLS(t *testing.T) {
	a := newAuthority(t)
	n := openNode(t, vfstest.NewMem())
	addr := serveOn(t, n, ListenerOptions{TLS: a.server()})
	cl := client(t, addr, kgo.DialTLSConfig(a.trusting()), kgo.ConsumeTopics("clicks"), kgo.AllowAutoTopicCreation())
	values := make([]string, 20)
	for i := range values {
		values[i] = strings.Repeat(string(rune('a'+i)), 50_000)
	}
	produce(t, cl, "clicks", values...)
	for got := 0; got < len(values); {
		fetches := cl.PollFetches(within(t))
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetches.Records() {
			if string(r.Value) != values[got] {
				t.Fatalf("record %d begins with %.10s", got, r.Value)
			}
			got++
		}
	}
	for _, l := range n.meta.Image().Broker(1).Listeners {
		if _, port, _ := net.SplitHostPort(addr); l.Name == "SSL" && l.Protocol == "SSL" && port != "" && l.Port > 0 {
			return
		}
	}
	t.Errorf("registered are %v", n.meta.Image().Broker(1).Listeners)
}

// TestTLSRefusals: the client sees the failure, and the node logs the reason.
func TestTLSRefusals(t *testing.T) {
	a, otherCA := newAuthority(t), newAuthority(t)
	open, mutual := a.server(), a.mutual(CertificatesRequire)
	// A node for each case, so that no case finds the line of another.
	listen := func(t *testing.T, o *TLSOptions) (addr string, seen *logged) {
		seen = newLogged()
		n := openNode(t, vfstest.NewMem(), func(o *Options) { o.Logger = seen.logger() })
		return serveOn(t, n, ListenerOptions{TLS: o}), seen
	}
	anna := pkix.Name{CommonName: "anna"}
	expired := a.issue("expired", anna, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) })

	addr, _ := listen(t, mutual)
	if err := client(t, addr, kgo.DialTLSConfig(a.trusting(a.issue("valid", anna)))).Ping(within(t)); err != nil {
		t.Fatalf("a client without any of the faults: %v", err)
	}
	for name, c := range map[string]struct {
		node   *TLSOptions
		client *tls.Config
		logs   string
	}{
		"a client that does not know the authority": {open, otherCA.trusting(), "does not accept this node's certificate"},
		"no certificate":                     {mutual, a.trusting(), "client didn't provide a certificate"},
		"a certificate of another authority": {mutual, a.trusting(otherCA.issue("foreign", anna)), "unknown authority"},
		"an expired certificate":             {mutual, a.trusting(expired), "has expired"},
		"an old version":                     {open, &tls.Config{RootCAs: a.trusting().RootCAs, MaxVersion: tls.VersionTLS11, MinVersion: tls.VersionTLS10}, "unsupported versions"},
		"TLS on a listener without":          {nil, a.trusting(), "speaks TLS, which this listener does not"},
	} {
		t.Run(name, func(t *testing.T) {
			addr, seen := listen(t, c.node)
			if err := client(t, addr, kgo.DialTLSConfig(c.client)).Ping(within(t)); err == nil {
				t.Fatal("let in")
			}
			seen.until(t, "connection closed", c.logs, "127.0.0.1")
		})
	}
	addr, seen := listen(t, open)
	dial(t, addr).send(0, kmsg.NewPtrApiVersionsRequest())
	seen.until(t, "does not speak TLS, which this listener requires")

	addr, seen = listen(t, nil)
	w := dial(t, addr)
	if _, err := w.Write([]byte("GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n")); err != nil {
		t.Fatal(err)
	}
	w.closed()
	seen.until(t, "HTTP")
}

// TestCertificatesAreUsers: rights are those of whom the certificate names.
func TestCertificatesAreUsers(t *testing.T) {
	a := newAuthority(t)
	n := openNode(t, vfstest.NewMem(), func(o *Options) {
		o.Authorize, o.SuperUsers = true, []string{"User:CN=anna,OU=Shop,O=Acme\\, Inc.", "User:anna"}
	})
	whole := serveOn(t, n, ListenerOptions{TLS: a.mutual(CertificatesRequire), Name: "whole"})
	short := a.mutual(CertificatesRequest)
	short.PrincipalRules = `RULE:^CN=(.*?),.*$/$1/L`
	mapped := serveOn(t, n, ListenerOptions{TLS: short, Name: "mapped"})
	anna := a.issue("anna", pkix.Name{CommonName: "anna", OrganizationalUnit: []string{"Shop"}, Organization: []string{"Acme, Inc."}})
	loud := a.issue("loud", pkix.Name{CommonName: "ANNA", Organization: []string{"x"}})
	alone := a.issue("alone", pkix.Name{CommonName: "alone"})

	create := func(addr, topic string, own ...tls.Certificate) error {
		cl := client(t, addr, kgo.DialTLSConfig(a.trusting(own...)))
		_, err := kadm.NewClient(cl).CreateTopic(within(t), 1, -1, nil, topic)
		return err
	}
	if err := errors.Join(create(whole, "a", anna), create(mapped, "b", anna), create(mapped, "c", loud)); err != nil {
		t.Error(err)
	}
	if create(whole, "d", loud) == nil {
		t.Error("another name has the rights too")
	}
	if create(mapped, "e") == nil {
		t.Error("without a certificate everything is allowed")
	}
	if err := client(t, mapped, kgo.DialTLSConfig(a.trusting(alone))).Ping(within(t)); err == nil {
		t.Error("a name that no rule fits is let in")
	}
}

// TestCertificatesAreReplaced under load: connections come and go while the node's
// certificate changes, none fails, and in the end it is the new one that they see.
func TestCertificatesAreReplaced(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	n := openNode(t, vfstest.NewMem())
	addr := serveOn(t, n, ListenerOptions{TLS: a.server()})
	serial := func() (int64, error) {
		nc, err := tls.Dial("tcp", addr, a.trusting())
		if err != nil {
			return 0, err
		}
		defer nc.Close()
		return nc.ConnectionState().PeerCertificates[0].SerialNumber.Int64(), nil
	}
	before, err := serial()
	if err != nil {
		t.Fatal(err)
	}
	a.server()
	ctx := within(t)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for ; ; time.Sleep(20 * time.Millisecond) {
				if now, err := serial(); err != nil {
					t.Error(err)
					return
				} else if now != before {
					return
				}
				if ctx.Err() != nil {
					t.Error("the new certificate is never served")
					return
				}
			}
		})
	}
	wg.Wait()
}

// TestHandshakesEnd: who connects and says nothing, or nothing to the point, does not
// stay.
func TestHandshakesEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newAuthority(t)
		n := openNode(t, vfstest.NewMem(), func(o *Options) { o.authTimeout = 50 * time.Millisecond })
		for _, o := range []ListenerOptions{{TLS: a.server()}, {SASL: &SASLOptions{}}} {
			l := serveOnPipes(t, n, o)
			l.dial(t).closed()
			half := l.dial(t)
			if _, err := half.Write([]byte{0x16, 0x03, 0x01}); err != nil {
				t.Fatal(err)
			}
			half.closed()
		}
	})
}
