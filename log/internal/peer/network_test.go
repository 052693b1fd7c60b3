package peer_test

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/peer/peertest"
)

// view is a Membership with fixed addresses.
type view struct {
	addresses map[int32]string
	greeting  string
	admit     func(peer.Hello) error
}

func (v view) Addresses() map[int32]string { return v.addresses }
func (v view) Greeting() []byte            { return []byte(v.greeting) }

func (v view) Admit(h peer.Hello) error {
	if v.admit == nil {
		return nil
	}
	return v.admit(h)
}

// awaitEcho calls a node until it answers.
func awaitEcho(t *testing.T, from *peer.Network, to int32) {
	t.Helper()
	ctx := testwait.Context(t)
	testwait.For(t, func() error {
		_, err := from.Call(ctx, to, "echo", nil)
		return err
	})
}

func TestCutIsNoticedAndHealed(t *testing.T) {
	t.Parallel()
	for _, cut := range [][2]int32{{1, 2}, {2, 1}} {
		t.Run(fmt.Sprint(cut), func(t *testing.T) {
			t.Parallel()
			f, short := peertest.New(t), func(o *peer.Options) { o.Timeout = 200 * time.Millisecond }
			a, b := f.Network(1, short), f.Network(2, short)
			b.Handle("echo", echo)
			awaitEcho(t, a, 2)
			f.Cut(cut[0], cut[1])
			ctx := testwait.Context(t)
			if _, err := a.Call(ctx, 2, "echo", nil); err == nil || ctx.Err() != nil {
				t.Fatalf("a call across the cut: %v", err)
			}
			if err := a.Probe(ctx, 2); err == nil || errors.Is(err, peer.ErrRefused) {
				t.Errorf("a probe across the cut: %v", err)
			}
			f.Heal()
			awaitEcho(t, a, 2)
		})
	}
}

func TestMovedNodeIsFoundWithoutMetadata(t *testing.T) {
	t.Parallel()
	f := peertest.New(t)
	a, other := f.Unstarted(1), f.Network(3)
	a.Start(view{addresses: map[int32]string{2: other.Address()}})
	other.Handle("echo", func(context.Context, int32, []byte) ([]byte, error) {
		t.Error("node 3 got a request for node 2")
		return nil, nil
	})
	if _, err := a.Call(testwait.Context(t), 2, "echo", nil); err == nil || !strings.Contains(err.Error(), "node 3 now has the address of node 2") {
		t.Error(err)
	}
	f.Network(2).Handle("echo", echo)
	awaitEcho(t, a, 2)
}

func TestWrongIdentityIsRejectedInBothDirections(t *testing.T) {
	t.Parallel()
	with := func(o *peer.Options, c *peer.Credentials) { o.Credentials = func() *peer.Credentials { return c } }
	for want, change := range map[string]func(*peertest.Fabric, *peer.Options){
		"belongs to cluster": func(_ *peertest.Fabric, o *peer.Options) { o.Cluster = [16]byte{9} },
		"a node of another cluster": func(f *peertest.Fabric, o *peer.Options) {
			foreign := peertest.New(t).Credentials(2)
			foreign.Authorities = f.Credentials(2).Authorities
			with(o, foreign)
		},
		`the certificate of "Millrace node 3"`: func(f *peertest.Fabric, o *peer.Options) { with(o, f.Credentials(3)) },
	} {
		f := peertest.New(t)
		a, b := f.Network(1), f.Network(2, func(o *peer.Options) { change(f, o) })
		a.Handle("echo", echo)
		b.Handle("echo", echo)
		if _, err := a.Call(testwait.Context(t), 2, "echo", nil); !errors.Is(err, peer.ErrNotSent) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if _, err := b.Call(testwait.Context(t), 1, "echo", nil); !errors.Is(err, peer.ErrNotSent) {
			t.Errorf("%s, dialing: %v", want, err)
		}
	}
}

// A node that was retired while it checked its address stopped with the advice to change that.
func TestRetirementIsNoWrongAddress(t *testing.T) {
	t.Parallel()
	f, told := peertest.New(t), make(chan peer.Rejection, 100)
	var retired atomic.Bool
	member := f.Unstarted(1, func(o *peer.Options) {
		dial := o.Dial
		o.Dial = func(ctx context.Context, to int32, address string) (net.Conn, error) {
			retired.Store(true)
			return dial(ctx, to, address)
		}
	})
	// It knows no other node, so it dials only when asked to.
	member.Start(view{addresses: f.Addresses(), admit: func(peer.Hello) error {
		if retired.Load() {
			return &peer.Rejection{Reason: "retired", Final: true, Retired: true}
		}
		return nil
	}})
	moved := f.Network(2, func(o *peer.Options) { o.Rejected = func(_ int32, r *peer.Rejection) { told <- *r } })
	if err := moved.CheckAddress(testwait.Context(t)); err != nil {
		t.Error(err)
	}
	if r := testwait.Receive(t, "the rejection", told); !r.Retired {
		t.Errorf("got %+v", r)
	}
}

func TestRemovedNodeIsToldWhy(t *testing.T) {
	t.Parallel()
	for _, dialer := range []int32{1, 2} {
		f, told := peertest.New(t), make(chan peer.Rejection, 100)
		a, b := f.Unstarted(1), f.Unstarted(2, func(o *peer.Options) { o.Rejected = func(_ int32, r *peer.Rejection) { told <- *r } })
		var removed atomic.Bool
		a.Start(view{addresses: f.Addresses(), admit: func(h peer.Hello) error {
			if removed.Load() {
				return &peer.Rejection{Reason: "no " + string(h.Greeting), Final: true, Retired: true}
			}
			return nil
		}})
		b.Start(view{addresses: f.Addresses(), greeting: "hi"})
		serving := make(chan struct{})
		a.HandleStream("wait", func(ctx context.Context, _ *peer.Conn) {
			close(serving)
			<-ctx.Done()
		})
		c, err := b.Dial(testwait.Context(t), 1, "wait")
		if err != nil {
			t.Fatal(err)
		}
		testwait.Receive(t, "the handler", serving)
		removed.Store(true)
		a.Disconnect(2)
		if _, err := c.ReadFrame(nil); err == nil {
			t.Error("the connection is still open")
		}
		if _, err := []*peer.Network{a, b}[dialer-1].Dial(testwait.Context(t), 3-dialer, "wait"); err == nil {
			t.Errorf("node %d connected", dialer)
		}
		if r := testwait.Receive(t, "the rejection", told); r != (peer.Rejection{Reason: "no hi", Final: true, Retired: true}) {
			t.Errorf("told %+v", r)
		}
	}
}

// The hello is spelled out, because later versions must keep understanding it.
func TestListenerNeedsCertificateAndVersions(t *testing.T) {
	t.Parallel()
	f := peertest.New(t)
	a, certificate := f.Network(1), []tls.Certificate{f.Credentials(2).Certificate}
	for _, test := range []struct {
		name         string
		certificates []tls.Certificate
		tls, version int
		want         string // the end of the answer; "" means that there is none
	}{
		{"a node", certificate, tls.VersionTLS13, 1, `"no_handler":true}`},
		{"a much newer node", certificate, tls.VersionTLS13, 7, `upgrade the older one"},"no_handler":true}`},
		{"no certificate", nil, tls.VersionTLS13, 1, ""},
		{"TLS 1.2", certificate, tls.VersionTLS12, 1, ""},
	} {
		c := tls.Client(dialRaw(t, a.Address()), &tls.Config{
			Certificates: test.certificates, MaxVersion: uint16(test.tls), NextProtos: []string{"millrace-node"}, InsecureSkipVerify: true,
		})
		hello := fmt.Sprintf(`{"hello":{"min_version":%d,"max_version":9,"cluster":[1],"node":2,"new":1},"to":1,"stream":"x"}`, test.version)
		_, _ = c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(hello))), hello...))
		answer := make([]byte, 4096)
		n, err := c.Read(answer)
		got := string(answer[:n])
		if (n == 0) != (test.want == "") || !strings.HasSuffix(got, test.want) || strings.Contains(got, "rejection") != (test.version > 1) {
			t.Errorf("%s: %q, %v", test.name, got, err)
		}
	}
}

func TestIdleConnectionsCannotLockNodesOut(t *testing.T) {
	t.Parallel()
	f := peertest.New(t)
	a := f.Network(1, func(o *peer.Options) { o.Timeout = time.Hour })
	a.Handle("echo", echo)
	oldest := dialRaw(t, a.Address())
	for range 256 {
		dialRaw(t, a.Address())
	}
	if _, err := io.ReadAll(oldest); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the oldest connection was not evicted")
	}
	if _, err := f.Network(2).Call(testwait.Context(t), 1, "echo", nil); err != nil {
		t.Error(err)
	}
}

func dialRaw(t *testing.T, address string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(testwait.Limit))
	return c
}
