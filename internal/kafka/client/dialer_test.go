package client

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// With a frozen broker among its seeds, a client stood still for a minute after the cluster had recovered.
func TestHangUpEndsOnlySilentConnectionsToUnlistedAddresses(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	d := &dialer{tls: func() *tls.Config { return nil }}
	connect := func() (ours, theirs net.Conn) {
		ours, err := d.dial(t.Context(), "tcp", l.Addr().String())
		if err == nil {
			theirs, err = l.Accept()
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = ours.Close(), theirs.Close() })
		return ours, theirs
	}
	read := func(conn net.Conn, patience time.Duration) error {
		_ = conn.SetReadDeadline(time.Now().Add(patience))
		_, err := conn.Read(make([]byte, 1))
		return err
	}
	silent, _ := connect()
	answered, broker := connect()
	_, _ = broker.Write([]byte{1})
	if err := read(answered, testwait.Limit); err != nil {
		t.Fatal(err)
	}

	soon := time.Now().Add(time.Hour)
	d.hangUp(soon, []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: int32(l.Addr().(*net.TCPAddr).Port)}})
	d.hangUp(time.Now().Add(-time.Hour), nil)
	if err := read(silent, 20*time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a connection that is recent, or to a listed broker: %v", err)
	}
	d.hangUp(soon, nil)
	if err := read(silent, testwait.Limit); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a silent connection: %v", err)
	}
	if err := read(answered, 20*time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a connection that is owed nothing: %v", err)
	}
}
