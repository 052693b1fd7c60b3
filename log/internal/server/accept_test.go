package server

import (
	"bytes"
	"log/slog"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/wire/wiretest"
)

// starvedListener is a listener of a process that is out of files for some time.
type starvedListener struct {
	net.Listener
	until time.Time
	next  chan net.Conn
	tries int
}

func (l *starvedListener) Accept() (net.Conn, error) {
	l.tries++
	if time.Now().Before(l.until) {
		return nil, &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", syscall.EMFILE)}
	}
	if nc, ok := <-l.next; ok {
		return nc, nil
	}
	return nil, net.ErrClosed
}

func (l *starvedListener) Close() error { return nil }

// TestAcceptingWaitsForFiles: at the limit of open files a listener waits, says so now and
// then, and continues by itself.
func TestAcceptingWaitsForFiles(t *testing.T) {
	original := testServer(t, Limits{})
	synctest.Test(t, func(t *testing.T) {
		var logs bytes.Buffer
		s := New(original.opts)
		s.opts.Logger = slog.New(slog.NewTextHandler(&logs, nil))
		l := &starvedListener{until: time.Now().Add(25 * time.Second), next: make(chan net.Conn, 1)}
		client, nc := net.Pipe()
		l.next <- nc
		served := make(chan error)
		go func() { served <- s.Serve(l, &Listener{Name: "TEST"}) }()
		w := &wiretest.Client{T: t, Conn: client}
		wiretest.Ask[*kmsg.ApiVersionsResponse](w, kmsg.NewPtrApiVersionsRequest())
		close(l.next)
		if err := <-served; err != nil {
			t.Error(err)
		}
		_ = client.Close()
		synctest.Wait()
		if n := strings.Count(logs.String(), "new connections wait"); n != 3 || !strings.Contains(logs.String(), "accepted again") {
			t.Errorf("it was said %d times in 25 s:\n%s", n, &logs)
		}
		if l.tries > 50 {
			t.Errorf("%d attempts in 25 s", l.tries)
		}
	})
}
