package httpguard

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Silent connections to a webhook's port took all files of the process, and the run ended.
func TestSilentConnectionsGiveWayToSenders(t *testing.T) {
	b := newBudget(4)
	began, finish := make(chan struct{}, 1), make(chan struct{})
	serve := func() net.Addr {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			defer b.authorized(r)()
			if r.URL.Path == "/slow" {
				began <- struct{}{}
				<-finish
			}
		}))
		s.Listener = limited{s.Listener, b}
		s.Start()
		t.Cleanup(s.Close)
		return s.Listener.Addr()
	}
	dial := func(to net.Addr, path string) net.Conn {
		c, err := net.Dial("tcp", to.String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		if path != "" {
			_, _ = io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: localhost\r\n\r\n") // answered reports an error
		}
		return c
	}
	answered := func(c net.Conn) {
		t.Helper()
		if _, err := http.ReadResponse(bufio.NewReader(c), nil); err != nil {
			t.Error(err)
		}
	}
	hooks, console := serve(), serve()
	slow := dial(hooks, "/slow")
	testwait.Receive(t, "the slow request", began)
	closed := make(chan struct{}, 20)
	for range 20 {
		silent := dial(console, "")
		go func() {
			_, _ = silent.Read(make([]byte, 1)) // until either side closes it
			closed <- struct{}{}
		}()
	}
	for range 17 {
		testwait.Receive(t, "a silent connection to be closed", closed)
	}
	answered(dial(hooks, "/"))
	close(finish)
	answered(slow)
}
