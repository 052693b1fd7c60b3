package postgres

import (
	"bytes"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/connectors"
)

// serve returns a wire that receives data in pieces, and then loses its connection.
func serve(t *testing.T, data []byte, piece int) *wire {
	ours, theirs := net.Pipe()
	t.Cleanup(func() { _ = ours.Close() })
	go func() {
		defer theirs.Close()
		for piece := range slices.Chunk(data, piece) {
			_, _ = theirs.Write(piece)
		}
	}()
	return &wire{conn: ours}
}

func encode(messages ...pgproto3.BackendMessage) (data []byte) {
	for _, m := range messages {
		data, _ = m.Encode(data)
	}
	return data
}

func TestTheWireJoinsPiecesAndShrinksAfterALargeMessage(t *testing.T) {
	bodies := [][]byte{[]byte("a"), bytes.Repeat([]byte("large"), wireBuffer), []byte("b")}
	data := encode(&pgproto3.CopyBothResponse{}, &pgproto3.CopyData{Data: bodies[0]}, &pgproto3.NoticeResponse{},
		&pgproto3.CopyData{Data: bodies[1]}, &pgproto3.CopyData{Data: bodies[2]})
	for _, piece := range []int{997, len(data)} {
		w := serve(t, data, piece)
		for _, want := range bodies {
			if got, err := w.next(time.Minute); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("got %.20q, %v; want %.20q", got, err, want)
			}
		}
		if _, err := w.next(time.Minute); !errors.Is(err, connectors.ErrTransient) || len(w.buffer) != wireBuffer {
			t.Errorf("at the end: %v, and a buffer of %d bytes", err, len(w.buffer))
		}
	}
}

func TestTheWireClassifiesItsEnd(t *testing.T) {
	for data, want := range map[string]error{
		"d\xff\xff\xff\xff": errMalformed, "d\x00\x00\x00\x03": errMalformed, "d\x3f\x00\x00\x00 a gigabyte that never comes": connectors.ErrTransient,
		string(encode(&pgproto3.CopyDone{})): connectors.ErrTransient, string(encode(&pgproto3.ErrorResponse{Code: "57P01"})): connectors.ErrTransient,
	} {
		w := serve(t, []byte(data), 3)
		if _, err := w.next(time.Minute); !errors.Is(err, want) || len(w.buffer) > wireBuffer {
			t.Errorf("%q gives %v, and a buffer of %d bytes", data, err, len(w.buffer))
		}
	}
}
