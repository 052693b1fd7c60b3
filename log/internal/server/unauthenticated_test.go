package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/sasl"
	"github.com/millrace/millrace/log/internal/wire/wiretest"
)

// TestUnauthenticatedClientsDecodeOnTheirOwn: clients that were not authenticated asked ApiVersions
// with 60 KiB of name each, and did not read the answers. What they decoded to was of
// everybody's memory, so ten such connections made all others wait.
func TestUnauthenticatedClientsDecodeOnTheirOwn(t *testing.T) {
	s := testServer(t, Limits{})
	w := wiretest.Dial(t, listen(t, s, plainOnly))
	all, err := s.DecodeMemory.reserve(t.Context(), s.opts.Limits.DecodeBytes)
	if err != nil {
		t.Fatal(err)
	}
	if code := w.LogIn("anna", "anna"); code != 0 {
		t.Errorf("a client comes in only when others leave it memory: error %d", code)
	}
	all.Release()
	all, err = s.authDecodeMemory.reserve(t.Context(), s.opts.Limits.AuthBytes)
	if err != nil {
		t.Fatal(err)
	}
	wiretest.Ask[*kmsg.MetadataResponse](w, kmsg.NewPtrMetadataRequest())
	all.Release()
}

// TestLargeTokensKeepNobodyWaiting: a hundred unauthenticated clients who announced a token of 64 KiB
// each held all of the memory for tokens, in turns, and a user who came waited behind
// them until the login timed out.
func TestLargeTokensKeepNobodyWaiting(t *testing.T) {
	s := testServer(t, Limits{})
	for _, m := range []*Memory{s.authMemory, s.authDecodeMemory} {
		all, err := m.reserve(t.Context(), s.opts.Limits.AuthBytes)
		if err != nil {
			t.Fatal(err)
		}
		defer all.Release()
	}
	if code := wiretest.Dial(t, listen(t, s, plainOnly)).LogIn("anna", "anna"); code != 0 {
		t.Errorf("error %d", code)
	}
}

// TestUnauthenticatedClientsHoldOneAnswer: what an unauthenticated client has asked is paid back before it takes the
// answer, which it may do as slowly as it likes.
func TestUnauthenticatedClientsHoldOneAnswer(t *testing.T) {
	s := testServer(t, Limits{})
	client, nc := net.Pipe() // a write waits for its reader
	served := make(chan struct{})
	go func() {
		defer close(served)
		s.newConn(nc, plainOnly).serve()
	}()
	w := &wiretest.Client{T: t, Conn: client}
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName = 3, strings.Repeat("x", 32_000)
	w.Send(wiretest.Frame(req, 1))
	if _, err := io.ReadFull(w, make([]byte, 1)); err != nil { // the answer is on its way
		t.Fatal(err)
	}
	if used := s.authDecodeMemory.budget("").Used; used > defaultElementBytes {
		t.Errorf("one unauthenticated client holds %d bytes", used)
	}
	_ = client.Close()
	<-served
}

// TestLoginErrorPrecedesPipelinedRequests: a client that sends more behind a wrong password, without
// waiting, is told of the password. It used to find its connection closed because of
// the rest.
func TestLoginErrorPrecedesPipelinedRequests(t *testing.T) {
	s := testServer(t, Limits{})
	w := wiretest.Dial(t, listen(t, s, plainOnly))
	handshake, token := kmsg.NewPtrSASLHandshakeRequest(), kmsg.NewPtrSASLAuthenticateRequest()
	handshake.Version, handshake.Mechanism = 1, "PLAIN"
	token.Version, token.SASLAuthBytes = 1, []byte("\x00anna\x00wrong")
	frames := append(wiretest.Frame(handshake, 1), wiretest.Frame(token, 2)...)
	w.Send(append(frames, wiretest.Frame(kmsg.NewPtrMetadataRequest(), 3)...))
	w.Receive()
	_, rest := w.Receive()
	resp := token.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	if err := resp.ReadFrom(rest); err != nil || resp.ErrorCode != kerr.SaslAuthenticationFailed.Code {
		t.Errorf("error %d, %v", resp.ErrorCode, err)
	}
}

// TestInconclusiveLogins: a client that times out in the queue must not be told that its
// password is wrong.
func TestInconclusiveLogins(t *testing.T) {
	late, cancel := context.WithDeadlineCause(t.Context(), time.Unix(1, 0), errAuthTimeout)
	defer cancel()
	gone, leave := context.WithCancel(t.Context())
	leave()
	for _, c := range []struct {
		ctx       context.Context
		err, want error
	}{
		{t.Context(), nil, nil},
		{t.Context(), sasl.ErrInvalidCredentials, nil},
		{late, sasl.ErrInvalidCredentials, nil}, // it was looked at in time
		{late, errAuthTimeout, errPasswordUnchecked},
		{t.Context(), sasl.ErrBusy, sasl.ErrBusy},
		{gone, context.Canceled, context.Canceled},
	} {
		if got := inconclusive(c.ctx, c.err); !errors.Is(got, c.want) {
			t.Errorf("%v after %v: %v, not %v", c.err, context.Cause(c.ctx), got, c.want)
		}
	}
}

// TestUnauthenticatedClientsWriteShortLines: a name of 60 kB, or a token, was repeated in the log as
// it came, ten times a second: a gigabyte in half an hour from somebody without a
// password.
func TestUnauthenticatedClientsWriteShortLines(t *testing.T) {
	var written wiretest.Log
	s := testServerLogging(t, written.Logger(slog.LevelInfo), Limits{})
	listener := &Listener{Name: "SASL", Mechanisms: []sasl.Mechanism{sasl.Plain, sasl.ScramSHA256}}
	addr := listen(t, s, listener)
	long := strings.Repeat("u", 60_000)
	for mechanism, bytes := range map[string]string{"PLAIN": "\x00" + long + "\x00x", "SCRAM-SHA-256": long + ",,n=x,r=y"} {
		w := wiretest.Dial(t, addr)
		handshake, token := kmsg.NewPtrSASLHandshakeRequest(), kmsg.NewPtrSASLAuthenticateRequest()
		handshake.Version, handshake.Mechanism = 1, mechanism
		wiretest.Ask[*kmsg.SASLHandshakeResponse](w, handshake)
		token.Version, token.SASLAuthBytes = 1, []byte(bytes)
		resp := wiretest.Ask[*kmsg.SASLAuthenticateResponse](w, token)
		if resp.ErrorCode != kerr.SaslAuthenticationFailed.Code || resp.ErrorMessage == nil || len(*resp.ErrorMessage) > 500 {
			t.Errorf("%s: error %d, with a text of %d bytes", mechanism, resp.ErrorCode, len(*resp.ErrorMessage))
		}
	}
	failed := written.With("authentication failed")
	if len(failed) != 2 {
		t.Errorf("%d lines, not 2", len(failed))
	}
	for _, line := range failed {
		if len(line) > 1000 {
			t.Errorf("a line of %d bytes: %.200s", len(line), line)
		}
	}
}
