package peer

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

const testTimeout = 5 * time.Second

// watched returns a watched Conn over raw, without TLS.
func watched(t *testing.T, raw net.Conn) *Conn {
	s := &socket{Conn: raw}
	c := &Conn{socket: s, r: bufio.NewReader(s), w: bufio.NewWriter(s), done: make(chan struct{})}
	go c.watch(testTimeout)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestIdleConnectionStaysOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, y := net.Pipe()
		a, b := watched(t, x), watched(t, y)
		time.Sleep(10 * testTimeout)
		if err := a.WriteFrame([]byte("two "), []byte("parts")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * testTimeout) // b's owner is busy
		buf := make([]byte, 16)
		if got, err := b.ReadFrame(buf); string(got) != "two parts" || &got[0] != &buf[0] || wait.Ready(a.done) || wait.Ready(b.done) {
			t.Errorf("read %q, %v", got, err)
		}
	})
}

func TestSilenceEndsAConnectionThatIsOnlyWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, _ := net.Pipe()
		began := time.Now()
		err := watched(t, x).WriteFrame([]byte("blocks"))
		if took := time.Since(began); err == nil || !strings.Contains(err.Error(), "silent") || took < testTimeout || took > testTimeout*5/4 {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

func TestSlowFrameIsNotSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, y := net.Pipe()
		go func() {
			for _, b := range []byte("\x00\x00\x00\x04slow") {
				time.Sleep(testTimeout / 2)
				_, _ = y.Write([]byte{b})
			}
		}()
		if got, err := watched(t, x).ReadFrame(nil); string(got) != "slow" {
			t.Errorf("read %q, %v", got, err)
		}
	})
}

// reading returns a Conn that receives b and discards what it sends.
func reading(b []byte) *Conn {
	x, _ := net.Pipe()
	return &Conn{socket: &socket{Conn: x}, r: bufio.NewReader(bytes.NewReader(b)), w: bufio.NewWriter(io.Discard), done: make(chan struct{})}
}

func TestFrameLengthIsBounded(t *testing.T) {
	if _, err := reading(binary.BigEndian.AppendUint32(nil, MaxFrameBytes+1)).ReadFrame(nil); err == nil || !strings.Contains(err.Error(), "limit") {
		t.Errorf("frame: %v", err)
	}
	if _, err := readHandshake(reading(binary.BigEndian.AppendUint32(nil, maxHandshakeBytes+1))); err == nil || !strings.Contains(err.Error(), "limit") {
		t.Errorf("hello: %v", err)
	}
}

func TestFramesDoNotAllocate(t *testing.T) {
	c, buf := reading(bytes.Repeat([]byte("\x00\x00\x00\x01x"), 101)), make([]byte, 8)
	if n := testing.AllocsPerRun(100, func() {
		frame, _ := c.ReadFrame(buf)
		_ = c.WriteFrame(frame, frame)
	}); n != 0 || wait.Ready(c.done) {
		t.Errorf("%v allocations, %v", n, c.err)
	}
}

func FuzzReadHandshake(f *testing.F) {
	f.Add([]byte("\xff\xff\xff\xff\x00\x00\x00\x14{\"hello\":{\"node\":2}}"))
	f.Fuzz(func(t *testing.T, b []byte) { _, _ = readHandshake(reading(b)) })
}
