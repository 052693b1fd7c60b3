// Package peertest links peer.Networks on loopback, for tests of the packages that use them.
//
//	f := peertest.New(t)
//	a, b := f.Network(1), f.Network(2)
//	f.Cut(1, 2)
package peertest

import (
	"log/slog"
	"maps"
	"net"
	"sync"
	"testing"

	"github.com/millrace/millrace/log/internal/peer"
)

// Fabric makes the Networks of one cluster. It is a peer.Membership that admits them all.
type Fabric struct {
	Links
	t         testing.TB
	authority peer.Authority

	mu        sync.Mutex
	addresses map[int32]string
}

// New returns a Fabric whose Networks are closed with the test.
func New(t testing.TB) *Fabric {
	t.Helper()
	authority, err := peer.NewAuthority(peer.NewKey())
	if err != nil {
		t.Fatal(err)
	}
	return &Fabric{t: t, authority: authority, addresses: map[int32]string{}}
}

// Network returns a started Network. To restart a node, close its Network and ask again.
func (f *Fabric) Network(node int32, change ...func(*peer.Options)) *peer.Network {
	f.t.Helper()
	n := f.Unstarted(node, change...)
	n.Start(f)
	return n
}

// Unstarted returns a Network for the caller to start. A node keeps its address across
// restarts, unless another process has taken the port.
func (f *Fabric) Unstarted(node int32, change ...func(*peer.Options)) *peer.Network {
	f.t.Helper()
	l, credentials := f.listen(node), f.Credentials(node)
	o := peer.Options{
		Listener: l, Address: l.Addr().String(), Cluster: [16]byte{1}, Directory: [16]byte{byte(node)}, NodeID: node,
		Credentials: func() *peer.Credentials { return credentials },
		Seeds:       f.Addresses(), Dial: f.Dialer(node), Logger: slog.New(slog.DiscardHandler),
	}
	for _, c := range change {
		c(&o)
	}
	n := peer.New(o)
	f.t.Cleanup(n.Close)
	return n
}

// Credentials returns new credentials for a node.
func (f *Fabric) Credentials(node int32) *peer.Credentials {
	f.t.Helper()
	key := peer.NewKey()
	chain, err := f.authority.Issue(node, key.Public())
	if err != nil {
		f.t.Fatal(err)
	}
	credentials, err := peer.NewCredentials(chain, key)
	if err != nil {
		f.t.Fatal(err)
	}
	return credentials
}

func (f *Fabric) listen(node int32) net.Listener {
	f.mu.Lock()
	defer f.mu.Unlock()
	if address, ok := f.addresses[node]; ok {
		if l, err := net.Listen("tcp", address); err == nil {
			return l
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.t.Fatal(err)
	}
	f.addresses[node] = l.Addr().String()
	return l
}

// Addresses implements peer.Membership.
func (f *Fabric) Addresses() map[int32]string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.addresses)
}

// Greeting implements peer.Membership.
func (*Fabric) Greeting() []byte { return nil }

// Admit implements peer.Membership.
func (*Fabric) Admit(peer.Hello) error { return nil }
