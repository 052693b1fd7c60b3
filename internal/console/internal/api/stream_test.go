package api

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func ticking(s *Streams) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s.Serve(w, r, func(ctx context.Context, send func(string, any) error) error {
			return Every(ctx, time.Minute, func() error { return send("tick", "a\nb") })
		}, func() bool { return true })
	}
}

// pipes is a listener that works with fake time.
type pipes chan net.Conn

func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }
func (p pipes) Close() error   { close(p); return nil }
func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

// request opens a stream on a server with short timeouts.
func request(t *testing.T, s *Streams) net.Conn {
	server, listener := &http.Server{Handler: ticking(s), ReadTimeout: time.Second, WriteTimeout: time.Second}, make(pipes)
	go server.Serve(listener)
	t.Cleanup(func() { _ = server.Close() })
	near, far := net.Pipe()
	listener <- far
	_, _ = io.WriteString(near, "GET / HTTP/1.0\r\n\r\n")
	return near
}

func TestAStreamOutlivesTheServersTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Streams
		time.AfterFunc(150*time.Second, s.Close)
		got, _ := io.ReadAll(request(t, &s))
		if want := strings.Repeat("event: tick\ndata: \"a\\nb\"\n\n", 3) + "event: end\ndata: {\"reason\":\"shutdown\""; !strings.Contains(string(got), want) {
			t.Errorf("got\n%s", got)
		}
	})
}

func TestAClientThatDoesNotReadIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := request(t, new(Streams))
		time.Sleep(3 * sendTimeout)
		if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("the connection is still open: %v", err)
		}
	})
}

func TestStreamsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Streams
		open := func() int {
			w := httptest.NewRecorder()
			ticking(&s)(w, httptest.NewRequest("GET", "/", nil))
			return w.Code
		}
		for range maxStreams {
			go open()
		}
		synctest.Wait()
		full := open()
		s.Close()
		if closed := open(); full != http.StatusTooManyRequests || closed != http.StatusServiceUnavailable {
			t.Errorf("status %d when full, %d when closed", full, closed)
		}
	})
}
