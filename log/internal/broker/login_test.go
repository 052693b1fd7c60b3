package broker

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/sasl"
)

// serveSASL serves a broker on one more listener, with PLAIN and users anna and bob, whose
// passwords are their names.
func serveSASL(t *testing.T, b *Broker, listener *Listener) string {
	t.Helper()
	for _, user := range []string{"anna", "bob"} {
		c, err := sasl.NewCredential(sasl.ScramSHA256, user, sasl.MinIterations)
		if err != nil {
			t.Fatal(err)
		}
		if err := b.opts.Meta.Propose(t.Context(), &meta.ScramCredential{User: user, Mechanism: sasl.ScramSHA256, Credential: c}); err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- b.Serve(l, listener) }()
	t.Cleanup(func() {
		_ = l.Close()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

var plainOnly = &Listener{Name: "SASL", Mechanisms: []sasl.Mechanism{sasl.Plain}}

// logIn authenticates by PLAIN and returns the error code.
func logIn(w *rawClient, user, password string) int16 {
	w.t.Helper()
	handshake, token := kmsg.NewPtrSASLHandshakeRequest(), kmsg.NewPtrSASLAuthenticateRequest()
	handshake.Version, handshake.Mechanism = 1, "PLAIN"
	if resp := ask[*kmsg.SASLHandshakeResponse](w, handshake); resp.ErrorCode != 0 {
		return resp.ErrorCode
	}
	token.Version, token.SASLAuthBytes = 2, []byte("\x00"+user+"\x00"+password)
	return ask[*kmsg.SASLAuthenticateResponse](w, token).ErrorCode
}

// TestStrangersShareALittle: connections that announce 64 KiB each and send nothing
// more hold a budget of their own. Whoever is inside goes on as if they were not there,
// also with a request that needs all of the others' memory.
func TestStrangersShareALittle(t *testing.T) {
	b, _ := testBroker(t, Limits{AuthBytes: 256 << 10, RequestBytes: 1 << 20, ProduceBytes: 1 << 20})
	addr := serveSASL(t, b, plainOnly)
	authenticated := dial(t, addr)
	if code := logIn(authenticated, "anna", "anna"); code != 0 {
		t.Fatalf("error %d", code)
	}
	for range 50 {
		w := dial(t, addr)
		head := binary.BigEndian.AppendUint32(nil, maxUnauthenticatedBytes)
		w.send(append(head, 0, 36, 0, 2, 0, 0, 0, 7))
	}
	for b.authMemory.budget("").Waiting == 0 { // until all of it is taken
		if t.Context().Err() != nil {
			t.Fatal("the budget is never used up")
		}
	}
	if used := b.requestBudget().Used; used != 0 {
		t.Errorf("strangers hold %d bytes of requests' memory", used)
	}
	if used := b.authMemory.budget("").Used; used > 256<<10 {
		t.Errorf("strangers hold %d bytes", used)
	}
	ask[*kmsg.MetadataResponse](authenticated, kmsg.NewPtrMetadataRequest())
}

// TestStrangersAreOnTime: the time to come in is one, however it is cut: a client that
// sends a byte now and then, or asks for versions again and again, is not kept.
func TestStrangersAreOnTime(t *testing.T) {
	b, _ := testBroker(t, Limits{AuthTimeout: 100 * time.Millisecond})
	addr := serveSASL(t, b, plainOnly)
	asking, dripping := dial(t, addr), dial(t, addr)
	frame := frameOf(kmsg.NewPtrApiVersionsRequest(), 1)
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
	b, _ := testBroker(t, Limits{})
	listener := *plainOnly
	listener.Session = time.Minute
	serveSASL(t, b, &listener)
	l := b.newLogin(&listener)
	now := time.Now()
	step := func(user string) error {
		t.Helper()
		_, done, err := l.step(t.Context(), []byte("\x00"+user+"\x00"+user), now)
		if err == nil && !done {
			t.Fatal("PLAIN has one token")
		}
		return err
	}
	if err := l.check(KeyProduce, now); !errors.Is(err, errAuthInProgress) {
		t.Errorf("a stranger produces: %v", err)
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
	if err := l.check(KeyProduce, now.Add(time.Minute)); err != nil {
		t.Errorf("inside: %v", err)
	}
	if err := l.check(KeyProduce, now.Add(time.Minute+1)); !errors.Is(err, errSessionExpired) {
		t.Errorf("behind the session: %v", err)
	}
	if err := l.check(KeySaslHandshake, now.Add(time.Hour)); err != nil {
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
	if err := l.check(KeyProduce, now); !errors.Is(err, errAuthInProgress) {
		t.Errorf("in the middle: %v", err)
	}
	if err := step("anna"); err != nil {
		t.Fatal(err)
	}
	if err := l.check(KeyProduce, now.Add(time.Minute)); err != nil {
		t.Errorf("renewed: %v", err)
	}

	// Nobody becomes somebody else.
	now = now.Add(30 * time.Second)
	if err := l.handshake(1, "PLAIN", "", now); err != nil {
		t.Fatal(err)
	}
	if err := step("bob"); !errors.Is(err, sasl.ErrRefused) || l.user != "anna" {
		t.Errorf("anna becomes %q: %v", l.user, err)
	}
}

// TestDeletedUsersAreNotServed: the user of an open connection is looked up again when
// the metadata has changed, and only then.
func TestDeletedUsersAreNotServed(t *testing.T) {
	b, _ := testBroker(t, Limits{})
	w := dial(t, serveSASL(t, b, plainOnly))
	if code := logIn(w, "bob", "bob"); code != 0 {
		t.Fatalf("error %d", code)
	}
	ask[*kmsg.MetadataResponse](w, kmsg.NewPtrMetadataRequest())
	err := b.opts.Meta.Propose(t.Context(), &meta.ScramCredential{User: "bob", Mechanism: sasl.ScramSHA256, Remove: true})
	if err != nil {
		t.Fatal(err)
	}
	w.send(frameOf(kmsg.NewPtrMetadataRequest(), 1))
	w.closed()
}

// TestDeletedUsersAreCutOff: whoever had deleted a user believed him gone. But his
// consumer that waited for records was sent those that came within its wait, and his
// connections that asked nothing stayed for ten minutes.
func TestDeletedUsersAreCutOff(t *testing.T) {
	waiting, ended := make(chan struct{}), make(chan struct{})
	b, _ := testBroker(t, Limits{}, stub{12, func(ctx context.Context, _ *call, _ kmsg.Request) (result, error) {
		close(waiting)
		<-ctx.Done()
		close(ended)
		return result{}, ctx.Err()
	}})
	addr := serveSASL(t, b, plainOnly)
	asks, silent, anna := dial(t, addr), dial(t, addr), dial(t, addr)
	for w, user := range map[*rawClient]string{asks: "bob", silent: "bob", anna: "anna"} {
		if code := logIn(w, user, user); code != 0 {
			t.Fatalf("%s: error %d", user, code)
		}
	}
	asks.send(frameOf(heartbeatRequest(), 1))
	<-waiting
	err := b.opts.Meta.Propose(t.Context(), &meta.ScramCredential{User: "bob", Mechanism: sasl.ScramSHA256, Remove: true})
	if err != nil {
		t.Fatal(err)
	}
	<-ended
	asks.closed()
	silent.closed()
	ask[*kmsg.MetadataResponse](anna, kmsg.NewPtrMetadataRequest())
}

// TestUsersWhoAreCreatedAgain: whoever knows an old password is to be gone once the user is
// deleted and created again, also if both happen before anybody looks.
func TestUsersWhoAreCreatedAgain(t *testing.T) {
	b, _ := testBroker(t, Limits{})
	w := dial(t, serveSASL(t, b, plainOnly))
	if code := logIn(w, "bob", "bob"); code != 0 {
		t.Fatalf("error %d", code)
	}
	created := b.image().ScramCredential("bob", sasl.ScramSHA256)
	gone := &meta.ScramCredential{User: "bob", Mechanism: sasl.ScramSHA256, Remove: true}
	if err := b.opts.Meta.Propose(t.Context(), gone, created); err != nil {
		t.Fatal(err)
	}
	w.send(frameOf(kmsg.NewPtrMetadataRequest(), 1))
	w.closed()
}

// TestFailuresTakeTheSameTime: by how long a failure takes, a client could tell users with
// SCRAM-SHA-256 from nobody.
func TestFailuresTakeTheSameTime(t *testing.T) {
	b, _ := testBroker(t, Limits{})
	serveSASL(t, b, plainOnly)
	synctest.Test(t, func(t *testing.T) {
		for _, hashing := range []time.Duration{0, 6 * time.Millisecond, 23 * time.Millisecond} {
			l := b.newLogin(plainOnly)
			l.exchange = b.sasl.Begin(sasl.Plain)
			began := time.Now()
			time.Sleep(hashing)
			if l.failed(t.Context(), &Caller{}, sasl.ErrRefused); time.Since(began) != failureDelay {
				t.Errorf("with %v of hashing a failure takes %v", hashing, time.Since(began))
			}
		}
	})
}

// TestFailuresTakeTime: guessing is slowed down, and a node that closes does not wait
// for it.
func TestFailuresTakeTime(t *testing.T) {
	b, _ := testBroker(t, Limits{})
	serveSASL(t, b, plainOnly)
	synctest.Test(t, func(t *testing.T) {
		l := b.newLogin(plainOnly)
		l.exchange = b.sasl.Begin(sasl.Plain)
		began := time.Now()
		text := l.failed(t.Context(), &Caller{}, sasl.ErrRefused)
		if took := time.Since(began); took != failureDelay || text == "" {
			t.Errorf("%v, %q", took, text)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		began = time.Now()
		if l.failed(ctx, &Caller{}, sasl.ErrRefused); time.Since(began) != 0 {
			t.Errorf("a closing node waits %v", time.Since(began))
		}
	})
}

// FuzzStranger sends any bytes before authentication: nothing is handled but the three
// keys, and the connection ends.
func FuzzStranger(f *testing.F) {
	f.Add([]byte{0, 0, 0, 20})
	f.Add(frameOf(kmsg.NewPtrApiVersionsRequest(), 1))
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Mechanism = "PLAIN"
	f.Add(append(frameOf(handshake, 1), 0, 0, 0, 3, 0, 'a', 0))
	f.Add(append(frameOf(handshake, 1), frameOf(kmsg.NewPtrMetadataRequest(), 2)...))
	var limits Limits
	limits.SetDefaults()
	f.Fuzz(func(t *testing.T, b []byte) {
		p := Prefix{}
		if len(b) >= prefixBytes {
			p = Prefix{Size: int(int32(binary.BigEndian.Uint32(b))), Key: int16(binary.BigEndian.Uint16(b[4:])), Version: int16(binary.BigEndian.Uint16(b[6:]))}
		}
		if p.check(1, &limits, true) == nil && (!allowedBeforeAuth(p.Key) || p.Size > maxUnauthenticatedBytes) {
			t.Fatalf("%+v is read", p)
		}
	})
}
