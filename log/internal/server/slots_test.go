package server

import (
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log/internal/wire/wiretest"
)

// TestAFloodLocksNoClientOut: eight addresses opened all the connections that a
// node has, said nothing, and did it again whenever their time to authenticate was over.
// The bound of one address, a quarter of all, was no help: from four on nobody else got
// in, while authenticated clients noticed nothing, so that no old check saw it.
func TestAFloodLocksNoClientOut(t *testing.T) {
	s := testServer(t, Limits{Connections: 64})
	addr := listen(t, s, plainOnly)
	authenticated := wiretest.Dial(t, addr)
	if code := authenticated.LogIn("anna", "anna"); code != 0 {
		t.Fatalf("error %d", code)
	}
	for range 16 {
		for last := 2; last <= 9; last++ {
			d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(last))}}
			nc, err := d.Dial("tcp", addr)
			if err != nil {
				t.Skipf("this machine has no address 127.0.0.%d: %v", last, err)
			}
			t.Cleanup(func() { _ = nc.Close() })
		}
	}
	late := wiretest.Dial(t, addr)
	if code := late.LogIn("bob", "bob"); code != 0 {
		t.Fatalf("error %d", code)
	}
	wiretest.Ask[*kmsg.MetadataResponse](late, kmsg.NewPtrMetadataRequest())
	wiretest.Ask[*kmsg.MetadataResponse](authenticated, kmsg.NewPtrMetadataRequest())
}

// TestSlots opens connections at given times and checks which one a newcomer evicts.
func TestSlots(t *testing.T) {
	type arrival struct {
		host          string
		at            time.Duration // of its last word
		authenticated bool
		waits         bool // for the broker
	}
	flood := func(n int, host string, at time.Duration) (all []arrival) {
		for i := range n {
			all = append(all, arrival{host: host, at: at + time.Duration(i)*time.Millisecond})
		}
		return all
	}
	spread := func(n int, at time.Duration) (all []arrival) {
		for i := range n {
			all = append(all, arrival{host: fmt.Sprintf("10.0.0.%d", i), at: at + time.Duration(i)*time.Millisecond})
		}
		return all
	}
	waiting := func(all []arrival) []arrival {
		for i := range all {
			all[i].waits = true
		}
		return all
	}
	none := -1
	for name, c := range map[string]struct {
		there  []arrival
		host   string
		anyone bool // the newcomer need do nothing to be let in
		now    time.Duration
		want   int // the evicted slot
		err    error
	}{
		"there is room":                        {flood(3, "10.0.0.1", 0), "10.0.0.1", false, 0, none, nil},
		"a flood loses its longest idle":       {flood(4, "10.0.0.1", 0), "10.0.0.2", false, 10 * time.Millisecond, 0, nil},
		"a recently active one stays":          {append(flood(1, "10.0.0.1", 5), flood(3, "10.0.0.1", 0)...), "10.0.0.2", false, 10, 1, nil},
		"an IPv6 /64 is one subnet":            {append(flood(2, "2001:db8::1", 0), flood(2, "2001:db8::2", 9)...), "2001:db8:0:1::1", false, 10 * time.Millisecond, 0, nil},
		"between equals the newest turns back": {spread(4, 0), "10.0.0.9", false, 500 * time.Millisecond, none, errTooManyUnauthenticated},
		"among equals an idle one is evicted":  {spread(4, 0), "10.0.0.9", false, time.Second, 0, nil},
		"a flood does not push itself":         {flood(4, "10.0.0.1", 0), "10.0.0.1", false, 500 * time.Millisecond, none, errTooManyUnauthenticated},
		"unless it is idle":                    {flood(4, "10.0.0.1", 0), "10.0.0.1", false, time.Second, 0, nil},
		"waiting for the server is not idle":   {waiting(spread(4, 0)), "10.0.0.9", false, time.Hour, none, errTooManyUnauthenticated},
		"a waiting flood loses its newest":     {waiting(flood(4, "10.0.0.1", 0)), "10.0.0.2", false, time.Hour, 3, nil},
		"authenticated ones do not count":      {append([]arrival{{host: "10.0.0.1", authenticated: true}}, flood(3, "10.0.0.1", 0)...), "10.0.0.1", false, 0, none, nil},
		"all slots are taken": {
			append([]arrival{{host: "a", authenticated: true}, {host: "b", authenticated: true}, {host: "c", authenticated: true}, {host: "d", authenticated: true}, {host: "e", authenticated: true}, {host: "f", authenticated: true}},
				flood(2, "10.0.0.1", 0)...), "10.0.0.9", true, 0, 6, nil,
		},
		"all slots are taken by authenticated clients": {
			[]arrival{{host: "a", authenticated: true}, {host: "b", authenticated: true}, {host: "c", authenticated: true}, {host: "d", authenticated: true}, {host: "e", authenticated: true}, {host: "f", authenticated: true},
				{host: "g", authenticated: true}, {host: "h", authenticated: true}}, "10.0.0.9", true, time.Hour, none, errTooManyConnections,
		},
		"an address has a bound": {append([]arrival{{host: "x", authenticated: true}}, flood(3, "x", 0)...), "x", false, time.Hour, none, errTooManyFromAddress},
	} {
		t.Run(name, func(t *testing.T) {
			start := time.Unix(1_000_000, 0)
			s := &slots{limits: &Limits{Connections: 8, Unauthenticated: 4, ConnectionsPerAddress: 8, ConnectionsOfAddress: map[string]int{"x": 4}}}
			counts := &listenerStats{}
			var there []*slot
			for _, a := range c.there {
				p := &slot{host: a.host, subnet: subnetOf(a.host), counts: counts, unauthenticated: true}
				if _, err := s.acquire(p, start.Add(a.at)); err != nil {
					t.Fatal(err)
				}
				if a.authenticated {
					s.authenticate(p, a.host, 1)
				}
				if a.waits {
					p.setIdle(false)
				}
				there = append(there, p)
			}
			newcomer := &slot{host: c.host, subnet: subnetOf(c.host), counts: counts, unauthenticated: !c.anyone}
			evicted, err := s.acquire(newcomer, start.Add(c.now))
			if err != c.err {
				t.Errorf("error %v, not %v", err, c.err)
			}
			for i, p := range there {
				if (i == c.want) != (p == evicted) {
					t.Errorf("number %d is evicted: %v", i, p == evicted)
				}
			}
			if s.open > 8 || len(s.unauthenticated) > 4 || int(counts.unauthenticated.Load()) != len(s.unauthenticated) {
				t.Errorf("%d open, %d unauthenticated clients, counted %d", s.open, len(s.unauthenticated), counts.unauthenticated.Load())
			}
			for _, p := range append(there, newcomer) {
				s.release(p)
				s.release(p)
			}
			if s.open != 0 || len(s.unauthenticated)+len(s.byHost)+len(s.bySubnet)+len(s.byUser) != 0 || counts.unauthenticated.Load() != 0 {
				t.Errorf("all have left: %+v", s)
			}
		})
	}
}

// TestAFloodIsLoggedOnce: the operator learns of a flood, its source and its size, in
// one line and not in thousands.
func TestAFloodIsLoggedOnce(t *testing.T) {
	var written wiretest.Log
	s := testServerLogging(t, written.Logger(slog.LevelInfo), Limits{Unauthenticated: 2})
	addr := listen(t, s, plainOnly)
	for range 20 {
		wiretest.Dial(t, addr)
	}
	l := s.listeners.get(plainOnly.Name)
	testwait.Until(t, "18 connections to be turned away", func() bool { return l.tooManyUnauthenticated.Load()+l.evicted.Load() >= 18 })
	said := written.With("too many unauthenticated connections")
	if len(said) != 1 || !strings.Contains(said[0], "listener=SASL limit=2") || !strings.Contains(said[0], "most_from=127.0.0.1 count=2") {
		t.Errorf("%d lines: %q", len(said), said)
	}
}
