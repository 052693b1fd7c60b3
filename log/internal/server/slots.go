package server

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// slots are the connections that a broker has room for, on all listeners together.
//
// One bound for all, and closing what comes beyond it, is not enough: whoever opens that
// many and says nothing keeps everybody out for as long as a client has to authenticate,
// and can do it again. A bound for each address does not help against a few of them. So
// who has not done yet what its listener demands (a TLS handshake, a certificate, SASL)
// is a stranger, and of strangers there are only so many at a time; all other places are
// for those inside. When one more comes, somebody who is no use gives way to it:
//
//  1. Who is inside never gives way.
//  2. A neighbourhood (an address, or a /64 of IPv6, which one machine can have for
//     itself) that has two more strangers than the newcomer's own gives one up: of the
//     one that has most, who has been silent for longest. So a flood of few addresses
//     pushes out itself.
//  3. Between equals only who has been silent for silenceBeforeGivingWay gives way: in
//     a crowd of honest clients, all in the middle of their handshakes, the newest is
//     turned away. Were the oldest pushed out, nobody would ever finish.
//  4. Who waits for the broker, say for a password to be checked, is not silent.
//
// The same holds when all places are taken and some of them by strangers.
type slots struct {
	limits *Limits

	mu              sync.Mutex
	open            int
	byHost          map[string]int // by address
	unauthenticated []*slot        // in the order in which they came
	bySubnet        map[string]int // strangers by neighbourhood
	byUser          map[string]map[*slot]struct{}
}

// minIdleToEvict is longer than a client needs from one step of its handshake
// to the next, over any distance.
const minIdleToEvict = time.Second

// slot is one connection's.
type slot struct {
	host   string
	subnet string // its neighbourhood
	counts *listenerStats
	// evict ends the connection. It does not wait.
	evict func()
	// idleSince is since when the broker waits for the client, in Unix nanoseconds; 0 while
	// the client waits for the broker.
	idleSince atomic.Int64

	open            bool   // guarded by places.mu, as what follows
	unauthenticated bool   // has not done what its listener demands
	user            string // who has authenticated by SASL, "" if nobody
	created         uint64 // the metadata entry that created the user
}

// setIdle notes whether the broker waits for the client, or the client for it.
func (p *slot) setIdle(yes bool) {
	if yes {
		p.idleSince.Store(time.Now().UnixNano())
	} else {
		p.idleSince.Store(0)
	}
}

// acquire gives a connection its place. gaveWay is whose it was, if somebody's; its
// connection is to be shoved. An error says which bound is in the way.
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

// authenticate notes that a client has come in, as a user if it has authenticated by SASL.
// created is the metadata entry that created the user.
func (s *slots) authenticate(p *slot, user string, created uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeStranger(p)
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

// releaseDeleted takes their places from all users who were deleted, also if they were created
// again, and returns them by user. Their connections are to be shoved. since is the
// metadata entry that created a user, 0 if there is none.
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

// release gives the place back, unless somebody else has it already.
func (s *slots) release(p *slot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(p)
}

// busiestSubnet is the neighbourhood that has most strangers.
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

// victim is the stranger who gives way to a newcomer, nil if nobody does.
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

// longerIdle is the one of two that has been silent for longer; of two that wait for
// the broker the one that came later, who has waited less.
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
	s.removeStranger(p)
	if p.user != "" {
		if delete(s.byUser[p.user], p); len(s.byUser[p.user]) == 0 {
			delete(s.byUser, p.user)
		}
	}
	p.open = false
	s.open--
	decrement(s.byHost, p.host)
}

func (s *slots) removeStranger(p *slot) {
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

// subnetOf is what counts as one address of strangers.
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
