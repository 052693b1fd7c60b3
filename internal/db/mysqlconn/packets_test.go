package mysqlconn

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"
)

// script is a socket that delivers pieces. A nil piece is a time-out.
type script struct {
	net.Conn
	pieces [][]byte
}

func (*script) SetReadDeadline(time.Time) error { return nil }

func (s *script) Read(b []byte) (n int, err error) {
	if len(s.pieces) == 0 {
		return 0, io.EOF
	}
	if n = copy(b, s.pieces[0]); s.pieces[0] == nil {
		err = os.ErrDeadlineExceeded
	}
	if s.pieces[0] = s.pieces[0][n:]; len(s.pieces[0]) == 0 {
		s.pieces = s.pieces[1:]
	}
	return n, err
}

func receiving(t *testing.T, pieces ...[]byte) *Packets {
	return &Packets{socket: &script{pieces: pieces}, ended: t.Context().Err}
}

func frames(payloads ...string) (b []byte) {
	for _, p := range payloads {
		b = append(append(b, byte(len(p)), byte(len(p)>>8), byte(len(p)>>16), 0), p...)
	}
	return b
}

func TestAWaitCanEndWithinAPacket(t *testing.T) {
	data := frames(string(make([]byte, fullFrame)), "end", "next")
	p := receiving(t, data[:2], nil, nil, data[2:fullFrame+9], nil, data[fullFrame+9:])
	for _, want := range []string{"0 1s <nil>", "0 2s <nil>", "0 1s <nil>", "16777218 0s <nil>", "4 0s <nil>"} {
		packet, err := p.Next(time.Second)
		if got := fmt.Sprint(len(packet), p.Silence(), err); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
}

const oldEnd = "\xfe\x00\x00\x02\x00"

func TestRowsDoNotAllocate(t *testing.T) {
	const count = 50000
	data, rows := slices.Concat(frames("\x02", "a", "b", oldEnd), bytes.Repeat(frames("\x01x\xfb"), count), frames(oldEnd)), 0
	allocations := testing.AllocsPerRun(1, func() {
		rows = 0
		if err := receiving(t, data).readResult(func([][]byte) error { rows++; return nil }); err != nil {
			t.Fatal(err)
		}
	})
	if rows != count || allocations > count/100 {
		t.Errorf("%d rows take %v allocations", rows, allocations)
	}
}

func TestAnotherDriverIsRefused(t *testing.T) {
	if _, err := socketOf(nil); err == nil {
		t.Error("no error")
	}
}

func FuzzResult(f *testing.F) {
	f.Add(frames("\x02", "a", "b", "\xfc\x01\x00x\xfb", "\xff\x25\x05#70100killed"))
	f.Fuzz(func(t *testing.T, data []byte) {
		_ = receiving(t, data).readResult(func([][]byte) error { return nil }) // it must end, and not panic
	})
}
