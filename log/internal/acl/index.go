package acl

import (
	"net/netip"
	"slices"
	"sort"
	"strings"
)

// Index finds the entries that apply to a subject and a resource. It is immutable and safe
// for concurrent use; changing the entries means building a new one.
//
// Every partition of every Produce and Fetch needs a check. A scan is linear in the
// entries, and Kafka's set sorted by resource still visits other principals' entries. Here
// a check visits only the entries that apply:
//
//	principal -> resource type -> literal name   a map
//	                           -> *              one node
//	                           -> prefixes       sorted, each with a link to a shorter one
//
// A node holds bit masks of allowed and denied operations per host, including implied
// ones. One lookup thus yields all rights, which clients see as "authorized operations".
//
// Invariants:
//
//  1. A check allocates nothing and takes no lock.
//  2. Prefixes are sorted bytewise. The greatest one that is not above a name is
//     the end of a chain of links on which every prefix of the name lies: for a
//     prefix p of the name, p <= greatest <= name, so the greatest begins with p.
type Index struct {
	entries    []Entry
	principals map[string]*byType
	everyone   *byType // rules for the principal Everyone, or nil
	resources  *byType // the resource patterns of all entries
}

// byType holds rules by resource type; elements may be nil.
type byType [User + 1]*rules

// rules holds one principal's entries for one resource type.
type rules struct {
	literal  map[string]*node
	wildcard *node // nil if there is none
	prefixes []prefix
}

type prefix struct {
	name string
	node *node
	// shorter is the index of this prefix's longest proper prefix, or -1.
	shorter int
}

// node is one resource pattern.
type node struct {
	anyHost masks
	hosts   []hostMasks
}

type hostMasks struct {
	host string
	masks
}

// masks holds allowed and denied operations. found is set if any entry matched.
type masks struct {
	allow, deny Rights
	found       bool
}

// NewIndex indexes valid entries, at about 1 µs each. It takes ownership of the slice.
func NewIndex(entries []Entry) *Index {
	slices.SortFunc(entries, Entry.Compare)
	x := &Index{entries: entries, principals: map[string]*byType{}, resources: new(byType)}
	for _, e := range entries {
		t := x.principals[e.Principal]
		if t == nil {
			t = new(byType)
			x.principals[e.Principal] = t
		}
		t.node(e).add(e)
		x.resources.node(e).anyHost.found = true
	}
	x.everyone = x.principals[Everyone]
	return x
}

// Len returns the number of entries.
func (x *Index) Len() int { return len(x.entries) }

// Select yields the entries that match f, in order.
func (x *Index) Select(f *Filter) func(yield func(Entry) bool) {
	return func(yield func(Entry) bool) {
		for _, e := range x.entries {
			if f.Matches(e) && !yield(e) {
				return
			}
		}
	}
}

// node finds or creates the node for e's pattern. Entries must arrive sorted.
func (t *byType) node(e Entry) *node {
	r := t[e.Resource]
	if r == nil {
		r = &rules{literal: map[string]*node{}}
		t[e.Resource] = r
	}
	if e.Pattern == Prefixed {
		if last := len(r.prefixes) - 1; last < 0 || r.prefixes[last].name != e.Name {
			r.prefixes = append(r.prefixes, prefix{name: e.Name, node: new(node), shorter: r.prefixOf(last, e.Name)})
		}
		return r.prefixes[len(r.prefixes)-1].node
	}
	if e.Name == AnyName {
		if r.wildcard == nil {
			r.wildcard = new(node)
		}
		return r.wildcard
	}
	if r.literal[e.Name] == nil {
		r.literal[e.Name] = new(node)
	}
	return r.literal[e.Name]
}

func (n *node) add(e Entry) {
	m := &n.anyHost
	if e.Host != AnyName {
		m = n.ensureHost(canonicalHost(e.Host))
	}
	m.found = true
	if e.Permission == Allow {
		m.allow |= granted(e.Operation)
	} else {
		m.deny |= denied(e.Operation)
	}
}

// ensureHost finds or creates the masks for a host.
func (n *node) ensureHost(host string) *masks {
	i := slices.IndexFunc(n.hosts, func(h hostMasks) bool { return h.host == host })
	if i < 0 {
		i = len(n.hosts)
		n.hosts = append(n.hosts, hostMasks{host: host})
	}
	return &n.hosts[i].masks
}

// canonicalHost normalizes an address: Java's 0:0:0:0:0:0:0:1 becomes ::1.
func canonicalHost(host string) string {
	if a, err := netip.ParseAddr(host); err == nil {
		return a.Unmap().String()
	}
	return host
}

// forHost returns the masks that apply to a host, including wildcard entries.
func (n *node) forHost(host string) masks {
	m := n.anyHost
	for i := range n.hosts {
		if n.hosts[i].host == host {
			m.add(n.hosts[i].masks)
		}
	}
	return m
}

func (m *masks) add(o masks) {
	m.allow |= o.allow
	m.deny |= o.deny
	m.found = m.found || o.found
}

// collect adds to m the masks that apply to a host and a resource.
func (t *byType) collect(m *masks, host string, kind ResourceType, name string) {
	if t == nil || kind < 0 || kind > User || t[kind] == nil {
		return
	}
	r := t[kind]
	if n := r.literal[name]; n != nil {
		m.add(n.forHost(host))
	}
	if r.wildcard != nil {
		m.add(r.wildcard.forHost(host))
	}
	for i := r.longest(name); i >= 0; i = r.prefixes[i].shorter {
		m.add(r.prefixes[i].node.forHost(host))
	}
}

// longest returns the index of the longest prefix of name, or -1.
func (r *rules) longest(name string) int {
	above := sort.Search(len(r.prefixes), func(i int) bool { return r.prefixes[i].name > name })
	return r.prefixOf(above-1, name)
}

// prefixOf follows the chain from i and returns the first prefix of name, or -1.
func (r *rules) prefixOf(i int, name string) int {
	for i >= 0 && !strings.HasPrefix(name, r.prefixes[i].name) {
		i = r.prefixes[i].shorter
	}
	return i
}
