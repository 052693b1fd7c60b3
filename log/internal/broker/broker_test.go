package broker

import (
	"context"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/sasl"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/wire/wiretest"
)

// serveSASL serves a broker on one more listener, with PLAIN and users anna and bob, whose
// passwords are their names.
func serveSASL(t *testing.T, b *Broker, listener *server.Listener) string {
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

var plainOnly = &server.Listener{Name: "SASL", Mechanisms: []sasl.Mechanism{sasl.Plain}}

// TestDeletedUsersAreNotServed: the user of an open connection is looked up again when
// the metadata has changed, and only then.
func TestDeletedUsersAreNotServed(t *testing.T) {
	b, _ := testBroker(t, server.Limits{})
	w := wiretest.Dial(t, serveSASL(t, b, plainOnly))
	if code := w.LogIn("bob", "bob"); code != 0 {
		t.Fatalf("error %d", code)
	}
	wiretest.Ask[*kmsg.MetadataResponse](w, kmsg.NewPtrMetadataRequest())
	err := b.opts.Meta.Propose(t.Context(), &meta.ScramCredential{User: "bob", Mechanism: sasl.ScramSHA256, Remove: true})
	if err != nil {
		t.Fatal(err)
	}
	w.Send(wiretest.Frame(kmsg.NewPtrMetadataRequest(), 1))
	w.AwaitClose()
}

// TestDeletedUsersAreCutOff: after a user was deleted, the user's
// consumer that waited for records was sent those that came within its wait, and
// connections that asked nothing stayed for ten minutes.
func TestDeletedUsersAreCutOff(t *testing.T) {
	waiting, ended := make(chan struct{}), make(chan struct{})
	b, _ := testBroker(t, server.Limits{}, stub{12, func(ctx context.Context, _ *call, _ kmsg.Request) (result, error) {
		close(waiting)
		<-ctx.Done()
		close(ended)
		return result{}, ctx.Err()
	}})
	addr := serveSASL(t, b, plainOnly)
	asks, silent, anna := wiretest.Dial(t, addr), wiretest.Dial(t, addr), wiretest.Dial(t, addr)
	for w, user := range map[*wiretest.Client]string{asks: "bob", silent: "bob", anna: "anna"} {
		if code := w.LogIn(user, user); code != 0 {
			t.Fatalf("%s: error %d", user, code)
		}
	}
	asks.Send(wiretest.Frame(heartbeatRequest(), 1))
	<-waiting
	err := b.opts.Meta.Propose(t.Context(), &meta.ScramCredential{User: "bob", Mechanism: sasl.ScramSHA256, Remove: true})
	if err != nil {
		t.Fatal(err)
	}
	<-ended
	asks.AwaitClose()
	silent.AwaitClose()
	wiretest.Ask[*kmsg.MetadataResponse](anna, kmsg.NewPtrMetadataRequest())
}

// TestUsersWhoAreCreatedAgain: whoever knows an old password is to be gone once the user is
// deleted and created again, also if both happen before anybody looks.
func TestUsersWhoAreCreatedAgain(t *testing.T) {
	b, _ := testBroker(t, server.Limits{})
	w := wiretest.Dial(t, serveSASL(t, b, plainOnly))
	if code := w.LogIn("bob", "bob"); code != 0 {
		t.Fatalf("error %d", code)
	}
	created := b.image().ScramCredential("bob", sasl.ScramSHA256)
	gone := &meta.ScramCredential{User: "bob", Mechanism: sasl.ScramSHA256, Remove: true}
	if err := b.opts.Meta.Propose(t.Context(), gone, created); err != nil {
		t.Fatal(err)
	}
	w.Send(wiretest.Frame(kmsg.NewPtrMetadataRequest(), 1))
	w.AwaitClose()
}
