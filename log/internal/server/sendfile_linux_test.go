package server

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log/internal/wire"
)

// fileSource is a wire.Source that sends from one file and copies from another.
type fileSource struct {
	io.ReaderAt
	file syscall.Conn
}

func (s fileSource) File() (syscall.Conn, int64) { return s.file, 0 }

func TestSendStream(t *testing.T) {
	want := make([]byte, 3*ChunkBytes+100)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	fileOf := func(data []byte, flag int) *os.File {
		name := filepath.Join(t.TempDir(), "segment")
		err := os.WriteFile(name, data, 0o600)
		f, openErr := os.OpenFile(name, flag, 0)
		if err = errors.Join(err, openErr); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	for name, source := range map[string]fileSource{
		"without copying":      {bytes.NewReader(nil), fileOf(want, os.O_RDONLY)},
		"if sendfile fails":    {bytes.NewReader(want), fileOf(nil, os.O_WRONLY)},
		"if it stops half-way": {bytes.NewReader(want), fileOf(want[:ChunkBytes+7], os.O_RDONLY)},
	} {
		c, client := connected(t, testwait.Limit)
		sent := make(chan error, 1)
		var p progress
		go func() {
			sent <- errors.Join(c.sendStream(&wire.Stream{Head: want[:10], Size: len(want), Source: source}, &p), c.nc.Close())
		}()
		got, err := io.ReadAll(client)
		if err = errors.Join(err, <-sent); err != nil || !bytes.Equal(got, want[10:]) || p.sent != int64(len(got)) {
			t.Errorf("%s: %d bytes arrived, %d were counted, want %d: %v", name, len(got), p.sent, len(want)-10, err)
		}
	}

	c, _ := connected(t, 10*time.Millisecond)
	stream := &wire.Stream{Head: want[:10], Size: len(want), Source: fileSource{bytes.NewReader(nil), fileOf(want, os.O_RDONLY)}}
	var err error
	for err == nil {
		err = c.sendStream(stream, &progress{})
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("to a client that does not read: %v", err)
	}
}

// connected returns both ends of a connection. The server's can only write.
func connected(t *testing.T, timeout time.Duration) (*conn, net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	nc, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	return &conn{srv: &Server{opts: Options{Limits: Limits{FrameTimeout: timeout}}}, nc: nc, socket: fileSocket(nc)}, client
}
