package route

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/log/internal/peer"
)

// mesh is a network of three nodes in which calls from node 1 to node 3 can vanish.
type mesh struct {
	mu       sync.Mutex
	handlers map[int32]map[string]peer.Handler
	cut      bool
	callers  []int32 // of the method "echo"
}

type port struct {
	*mesh
	id int32
}

func (p port) Handle(method string, h peer.Handler) { p.handlers[p.id][method] = h }

func (p port) Call(ctx context.Context, to int32, method string, request []byte) ([]byte, error) {
	p.mu.Lock()
	lost := p.cut && p.id == 1 && to == 3
	if method == "echo" && !lost {
		p.callers = append(p.callers, p.id)
	}
	p.mu.Unlock()
	switch h := p.handlers[to][method]; {
	case lost:
		<-ctx.Done()
		return nil, ctx.Err()
	case h != nil:
		return h(ctx, p.id, request)
	}
	return nil, errors.New("too old for this request")
}

func (m *mesh) setCut(cut bool) {
	m.mu.Lock()
	m.cut = cut
	m.mu.Unlock()
	time.Sleep(sessionTimeout)
}

// withLinks runs a test on the Links of node 1. The node old has none.
func withLinks(t *testing.T, old int32, test func(*testing.T, *mesh, *Links)) {
	synctest.Test(t, func(t *testing.T) {
		m, metadata := &mesh{handlers: map[int32]map[string]peer.Handler{1: {}, 2: {}, 3: {}}}, &node{image: threeNodes(t)}
		networks := map[int32]Network{}
		for id := range m.handlers {
			if networks[id] = (port{m, id}); id != old {
				networks[id] = NewLinks(ViewOptions{NodeID: id, Meta: metadata, Peers: networks[id], SessionTimeout: sessionTimeout})
			}
			for _, method := range []string{methodIndex, "echo"} {
				networks[id].Handle(method, func(_ context.Context, _ int32, request []byte) ([]byte, error) { return request, nil })
			}
		}
		links := networks[1].(*Links)
		go links.Run(t.Context())
		test(t, m, links)
	})
}

func TestCallsAreRelayedWhileALinkIsCut(t *testing.T) {
	withLinks(t, 3, func(t *testing.T, m *mesh, links *Links) {
		for _, cut := range []bool{false, true, false} {
			began := time.Now()
			m.setCut(cut)
			if got, err := links.Call(t.Context(), 3, "echo", []byte("hi")); string(got) != "hi" {
				t.Errorf("cut %v: %q, %v", cut, got, err)
			}
			got := links.Outages(t.Context())
			if cut != (len(got) == 1) || cut && (got[0].Node != 3 || got[0].Via != 2 || got[0].Since.Sub(began).Abs() > time.Second) {
				t.Errorf("cut %v: outages %+v", cut, got)
			}
		}
		if !slices.Equal(m.callers, []int32{1, 2, 1}) {
			t.Errorf("node 3 was called by %v", m.callers)
		}
	})
}

func TestAnOldNodeRelaysNothing(t *testing.T) {
	withLinks(t, 2, func(t *testing.T, m *mesh, links *Links) {
		m.setCut(true)
		if got := links.Outages(t.Context()); len(got) != 1 || got[0].Via != 0 {
			t.Errorf("outages %+v", got)
		}
	})
}

func TestRelayRefusesBadRequests(t *testing.T) {
	withLinks(t, 0, func(t *testing.T, _ *mesh, links *Links) {
		if _, err := links.relay(t.Context(), 2, 3, methodRelay, nil); err == nil {
			t.Error("a call was relayed twice")
		}
		if _, err := links.relay(t.Context(), 2, 9, "echo", nil); err == nil {
			t.Error("a call was relayed to an unknown node")
		}
		if _, err := links.serveRelay(t.Context(), 2, []byte{0, 0}); !errors.Is(err, errMalformed) {
			t.Errorf("a short request: %v", err)
		}
	})
}
