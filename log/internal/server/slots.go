package server

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// slots enforces the connection limits across all listeners.
//
// A single limit is not enough: an attacker could fill it with silent connections again
// after every authentication timeout, and a few addresses defeat a limit per address. So
// connections that have not completed TLS and SASL have a lower limit of their own. At that
// limit a new connection may evict one of them:
//
//  1. An authenticated connection is never evicted.
//  2. If the busiest subnet has at least two more unauthenticated connections than the
//     newcomer's, it loses its longest idle one. A flood from few addresses evicts itself.
//  3. Otherwise only a connection idle for minIdleToEvict is evicted, or else the newcomer
//     is rejected. If a burst of legitimate clients evicted the oldest, none would finish.
//  4. A connection that waits for the server, as for a password check, is not idle.
//
// The same rules apply when all slots are taken and some are unauthenticated.
type slots struct {
	limits *Limits

	mu              sync.Mutex
	open            int
	byHost          map[string]int // by address
	unauthenticated []*slot        // in order of arrival
	bySubnet        map[string]int // unauthenticated connections only
	byUser          map[string]map[*slot]struct{}
}

// minIdleToEvict exceeds the time between two handshake steps of a client at any distance.
const minIdleToEvict = time.Second

// slot is one connection's entry in slots.
type slot struct {
	host   string
	subnet string
	counts *listenerStats
	// evict closes the connection without blocking.
	evict func()
	// idleSince is when the server began to wait for the client, in Unix nanoseconds; 0
	// while the client waits for the server.
	idleSince atomic.Int64

	open            bool   // this and the fields below are guarded by slots.mu
	unauthenticated bool   // has not completed TLS and SASL
	user            string // the SASL user, or ""
	created         uint64 // see Users.UserSince
}

// setIdle records whether the server is waiting for the client.
func (p *slot) setIdle(yes bool) {
	if yes {
		p.idleSince.Store(time.Now().UnixNano())
	} else {
		p.idleSince.Store(0)
	}
}

// acquire admits p, or returns an error that names the limit. If p displaces another
// connection, acquire returns that slot and the caller must call its evict.
func (s *slots) acquire(p *slot, now time.Time) (evicted *slot, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if limit := s.limits.perAddress(p.host); limit > 0 && s.byHost[p.host] >= limit {
		return nil, errTooManyFromAddress
	}
	if flooded := p.unauthenticated && len(s.unauthenticated) >= s.limits.Unauthenticated; flooded || s.open >= s.limits.Connections {
		if evicted = s.victim(p, now); evicted != nil {
			s.remove(evicted)
		} else if flooded {
			return nil, errTooManyUnauthenticated
		} else {
			return nil, errTooManyConnections
		}
	}
	s.add(p)
	p.idleSince.Store(now.UnixNano())
	return evicted, nil
}

// authenticate marks p as authenticated; user is "" without SASL.
func (s *slots) authenticate(p *slot, user string, created uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeUnauthenticated(p)
	p.created = created
	if !p.open || user == "" || p.user != "" {
		return
	}
	p.user = user
	if s.byUser == nil {
		s.byUser = map[string]map[*slot]struct{}{}
	}
	if s.byUser[user] == nil {
		s.byUser[user] = map[*slot]struct{}{}
	}
	s.byUser[user][p] = struct{}{}
}

// releaseDeleted frees the slots of deleted or recreated users and returns them by user,
// for the caller to evict. since is Users.UserSince.
func (s *slots) releaseDeleted(since func(user string) uint64) map[string][]*slot {
	s.mu.Lock()
	defer s.mu.Unlock()
	gone := map[string][]*slot{}
	for user, all := range s.byUser {
		now := since(user)
		for p := range all {
			if p.created != now {
				gone[user] = append(gone[user], p)
			}
		}
	}
	for _, all := range gone {
		for _, p := range all {
			s.remove(p)
		}
	}
	return gone
}

// release frees p, unless an eviction already has.
func (s *slots) release(p *slot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(p)
}

// busiestSubnet returns the subnet with the most unauthenticated connections.
func (s *slots) busiestSubnet() (subnet string, count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.unauthenticated {
		if n := s.bySubnet[p.subnet]; n > count {
			subnet, count = p.subnet, n
		}
	}
	return subnet, count
}

// victim returns the slot to evict for a newcomer, or nil.
func (s *slots) victim(newcomer *slot, now time.Time) *slot {
	var most int
	var ofMost, ofAll *slot
	for _, p := range s.unauthenticated {
		if n := s.bySubnet[p.subnet]; n > most {
			most, ofMost = n, p
		} else if n == most {
			ofMost = longerIdle(ofMost, p)
		}
		ofAll = longerIdle(ofAll, p)
	}
	switch {
	case most >= s.bySubnet[newcomer.subnet]+2:
		return ofMost
	case ofAll == nil || ofAll.idleSince.Load() == 0:
		return nil
	case now.UnixNano()-ofAll.idleSince.Load() >= int64(minIdleToEvict):
		return ofAll
	}
	return nil
}

// longerIdle returns the slot that has been idle longer or, if neither is idle, the newer.
func longerIdle(earlier, later *slot) *slot {
	if earlier == nil {
		return later
	}
	a, b := earlier.idleSince.Load(), later.idleSince.Load()
	if a == 0 || b != 0 && b < a {
		return later
	}
	return earlier
}

func (s *slots) add(p *slot) {
	if s.byHost == nil {
		s.byHost, s.bySubnet = map[string]int{}, map[string]int{}
	}
	s.open++
	s.byHost[p.host]++
	p.open = true
	if p.unauthenticated {
		s.unauthenticated = append(s.unauthenticated, p)
		s.bySubnet[p.subnet]++
		p.counts.unauthenticated.Add(1)
	}
}

func (s *slots) remove(p *slot) {
	if !p.open {
		return
	}
	s.removeUnauthenticated(p)
	if p.user != "" {
		delete(s.byUser[p.user], p)
		if len(s.byUser[p.user]) == 0 {
			delete(s.byUser, p.user)
		}
	}
	p.open = false
	s.open--
	decrement(s.byHost, p.host)
}

func (s *slots) removeUnauthenticated(p *slot) {
	if !p.open || !p.unauthenticated {
		return
	}
	p.unauthenticated = false
	i := slices.Index(s.unauthenticated, p)
	s.unauthenticated = slices.Delete(s.unauthenticated, i, i+1)
	decrement(s.bySubnet, p.subnet)
	p.counts.unauthenticated.Add(-1)
}

func decrement(counts map[string]int, key string) {
	if counts[key]--; counts[key] == 0 {
		delete(counts, key)
	}
}

// subnetOf returns an IPv4 address itself and the /64 of IPv6, which one machine can own.
func subnetOf(host string) string {
	ip, err := netip.ParseAddr(host)
	if err != nil || ip.Unmap().Is4() || ip.IsLoopback() {
		return host
	}
	net, err := ip.WithZone("").Prefix(64)
	if err != nil {
		return host
	}
	return net.String()
}
