package server

import (
	"context"
	"encoding/binary"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/sasl"
	"github.com/millrace/millrace/log/internal/wire"
	"github.com/millrace/millrace/log/internal/wire/wiretest"
)

var plainOnly = &Listener{Name: "SASL", Mechanisms: []sasl.Mechanism{sasl.Plain}}

// TestUnauthenticatedBudget: connections that announce 64 KiB each and send nothing
// more hold a budget of their own. An authenticated client continues as if they were not there,
// also with a request that needs all of the others' memory.
func TestUnauthenticatedBudget(t *testing.T) {
	s := testServer(t, Limits{AuthBytes: 256 << 10, RequestBytes: 1 << 20, ProduceBytes: 1 << 20})
	addr := listen(t, s, plainOnly)
	authenticated := wiretest.Dial(t, addr)
	if code := authenticated.LogIn("anna", "anna"); code != 0 {
		t.Fatalf("error %d", code)
	}
	for range 50 {
		w := wiretest.Dial(t, addr)
		head := binary.BigEndian.AppendUint32(nil, maxUnauthenticatedBytes)
		w.Send(append(head, 0, 36, 0, 2, 0, 0, 0, 7))
	}
	for s.authMemory.budget("").Waiting == 0 { // until all of it is taken
		if t.Context().Err() != nil {
			t.Fatal("the budget is never used up")
		}
	}
	if used := s.requestBudget().Used; used != 0 {
		t.Errorf("unauthenticated clients hold %d bytes of requests' memory", used)
	}
	if used := s.authMemory.budget("").Used; used > 256<<10 {
		t.Errorf("unauthenticated clients hold %d bytes", used)
	}
	wiretest.Ask[*kmsg.MetadataResponse](authenticated, kmsg.NewPtrMetadataRequest())
}

// TestAuthTimeout: one deadline covers the whole login: a client that
// sends a byte now and then, or asks for versions again and again, is not kept.
func TestAuthTimeout(t *testing.T) {
	s := testServer(t, Limits{AuthTimeout: 100 * time.Millisecond})
	addr := listen(t, s, plainOnly)
	asking, dripping := wiretest.Dial(t, addr), wiretest.Dial(t, addr)
	frame := wiretest.Frame(kmsg.NewPtrApiVersionsRequest(), 1)
	for i := 0; ; i++ {
		if _, err := dripping.Write(frame[i%len(frame) : i%len(frame)+1]); err != nil {
			break
		}
	}
	for {
		if _, err := asking.Write(frame); err != nil {
			break
		}
	}
}

// TestLoginKeepsItsTime with the clock of the test.
func TestLoginKeepsItsTime(t *testing.T) {
	s := testServer(t, Limits{})
	listener := *plainOnly
	listener.Session = time.Minute
	l := s.newLogin(&listener)
	now := time.Now()
	step := func(user string) error {
		t.Helper()
		_, done, err := l.step(t.Context(), []byte("\x00"+user+"\x00"+user), now)
		if err == nil && !done {
			t.Fatal("PLAIN has one token")
		}
		return err
	}
	if err := l.check(wire.KeyProduce, now); !errors.Is(err, errAuthInProgress) {
		t.Errorf("an unauthenticated client produces: %v", err)
	}
	if err := l.handshake(1, "PLAIN", "", now); err != nil {
		t.Fatal(err)
	}
	if err := l.handshake(1, "PLAIN", "", now); err != kerr.IllegalSaslState {
		t.Errorf("two handshakes: %v", err)
	}
	if err := step("anna"); err != nil || l.principal() != "User:anna" {
		t.Fatal(err)
	}
	if err := l.check(wire.KeyProduce, now.Add(time.Minute)); err != nil {
		t.Errorf("authenticated: %v", err)
	}
	if err := l.check(wire.KeyProduce, now.Add(time.Minute+1)); !errors.Is(err, errSessionExpired) {
		t.Errorf("behind the session: %v", err)
	}
	if err := l.check(wire.KeySaslHandshake, now.Add(time.Hour)); err != nil {
		t.Errorf("renewing late: %v", err)
	}
	if err := l.handshake(1, "PLAIN", "", now.Add(minReauthInterval-1)); err != kerr.IllegalSaslState {
		t.Errorf("renewing at once: %v", err)
	}
	now = now.Add(50 * time.Second)
	if err := l.handshake(0, "PLAIN", "", now); err != kerr.IllegalSaslState {
		t.Errorf("renewing with raw tokens: %v", err)
	}
	if err := l.handshake(1, "PLAIN", "", now); err != nil {
		t.Fatal(err)
	}
	if err := l.check(wire.KeyProduce, now); !errors.Is(err, errAuthInProgress) {
		t.Errorf("in the middle: %v", err)
	}
	if err := step("anna"); err != nil {
		t.Fatal(err)
	}
	if err := l.check(wire.KeyProduce, now.Add(time.Minute)); err != nil {
		t.Errorf("renewed: %v", err)
	}

	// Nobody becomes somebody else.
	now = now.Add(30 * time.Second)
	if err := l.handshake(1, "PLAIN", "", now); err != nil {
		t.Fatal(err)
	}
	if err := step("bob"); !errors.Is(err, sasl.ErrInvalidCredentials) || l.user != "anna" {
		t.Errorf("anna becomes %q: %v", l.user, err)
	}
}

// TestFailuresTakeTheSameTime: by how long a failure takes, a client could tell users with
// SCRAM-SHA-256 from nobody.
func TestFailuresTakeTheSameTime(t *testing.T) {
	s := testServer(t, Limits{})
	synctest.Test(t, func(t *testing.T) {
		for _, hashing := range []time.Duration{0, 6 * time.Millisecond, 23 * time.Millisecond} {
			l := s.newLogin(plainOnly)
			l.exchange = s.opts.SASL.Begin(sasl.Plain)
			began := time.Now()
			time.Sleep(hashing)
			if l.failed(t.Context(), &Caller{}, sasl.ErrInvalidCredentials); time.Since(began) != failureDelay {
				t.Errorf("with %v of hashing a failure takes %v", hashing, time.Since(began))
			}
		}
	})
}

// TestFailuresTakeTime: guessing is slowed down, and a node that closes does not wait
// for it.
func TestFailuresTakeTime(t *testing.T) {
	s := testServer(t, Limits{})
	synctest.Test(t, func(t *testing.T) {
		l := s.newLogin(plainOnly)
		l.exchange = s.opts.SASL.Begin(sasl.Plain)
		began := time.Now()
		text := l.failed(t.Context(), &Caller{}, sasl.ErrInvalidCredentials)
		if took := time.Since(began); took != failureDelay || text == "" {
			t.Errorf("%v, %q", took, text)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		began = time.Now()
		if l.failed(ctx, &Caller{}, sasl.ErrInvalidCredentials); time.Since(began) != 0 {
			t.Errorf("a closing node waits %v", time.Since(began))
		}
	})
}

// FuzzUnauthenticated sends any bytes before authentication: nothing is handled but the three
// keys, and the connection ends.
func FuzzUnauthenticated(f *testing.F) {
	f.Add([]byte{0, 0, 0, 20})
	f.Add(wiretest.Frame(kmsg.NewPtrApiVersionsRequest(), 1))
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Mechanism = "PLAIN"
	f.Add(append(wiretest.Frame(handshake, 1), 0, 0, 0, 3, 0, 'a', 0))
	f.Add(append(wiretest.Frame(handshake, 1), wiretest.Frame(kmsg.NewPtrMetadataRequest(), 2)...))
	s := testServer(f, Limits{})
	f.Fuzz(func(t *testing.T, b []byte) {
		p := wire.Prefix{}
		if len(b) >= 12 {
			p = wire.Prefix{Size: int(int32(binary.BigEndian.Uint32(b))), Key: int16(binary.BigEndian.Uint16(b[4:])), Version: int16(binary.BigEndian.Uint16(b[6:]))}
		}
		if _, err := s.checkPrefix(p, false); err == nil && (p.Remaining() < 0 || p.Size > s.opts.Limits.ProduceBytes) {
			t.Fatalf("%+v is read after authentication", p)
		}
		if _, err := s.checkPrefix(p, true); err == nil && (!allowedBeforeAuth(p.Key) || p.Size > maxUnauthenticatedBytes) {
			t.Fatalf("%+v is read", p)
		}
	})
}
