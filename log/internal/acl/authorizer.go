package acl

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Subject identifies the client to authorize.
type Subject struct {
	Principal string // such as User:alice
	Host      string // an IP address, as netip writes it
}

// Policy holds the authorization settings other than entries.
type Policy struct {
	// SuperUsers are principals that bypass all entries.
	SuperUsers []string
	// AllowIfNoEntry allows every operation on a resource that no entry matches (Kafka's
	// allow.everyone.if.no.acl.found).
	AllowIfNoEntry bool
	// Trusted subjects are super users only from their host. The node itself uses this.
	Trusted []Subject
}

// Check validates p and reports all errors at once.
func (p *Policy) Check() error {
	var errs []error
	for _, s := range p.SuperUsers {
		if err := CheckPrincipal(s); err != nil {
			errs = append(errs, fmt.Errorf("super user: %w", err))
		} else if name, ok := strings.CutPrefix(s, "User:"); !ok {
			errs = append(errs, fmt.Errorf("super user %q: unknown principal type: write it as User:name", s))
		} else if name == "*" {
			errs = append(errs, fmt.Errorf("super user %s: wildcards are not supported; to allow everything, disable authorization", s))
		}
	}
	return errors.Join(errs...)
}

// Authorizer applies a Policy and the entries of an Index. It is immutable and may be
// used concurrently.
type Authorizer struct {
	super          map[string]bool
	trusted        map[Subject]bool
	allowIfNoEntry bool
}

// NewAuthorizer returns an Authorizer for a valid policy.
func NewAuthorizer(p Policy) *Authorizer {
	a := &Authorizer{super: map[string]bool{}, trusted: map[Subject]bool{}, allowIfNoEntry: p.AllowIfNoEntry}
	for _, s := range p.SuperUsers {
		a.super[s] = true
	}
	for _, s := range p.Trusted {
		a.trusted[s] = true
	}
	return a
}

// Rights returns the operations that s may perform on a resource. Deny overrides allow.
func (a *Authorizer) Rights(x *Index, s Subject, kind ResourceType, name string) Rights {
	if a.isSuperUser(s) {
		return allRights
	}
	var m masks
	x.principals[s.Principal].collect(&m, s.Host, kind, name)
	if x.everyone != nil {
		x.everyone.collect(&m, s.Host, kind, name)
	}
	if a.allowIfNoEntry && !x.covers(kind, name) {
		return allRights
	}
	return m.allow &^ m.deny
}

// Allowed reports whether s may perform op on a resource.
func (a *Authorizer) Allowed(x *Index, s Subject, op Operation, kind ResourceType, name string) bool {
	return a.Rights(x, s, kind, name).Has(op)
}

// AllowedOnAny reports whether s may perform op on at least one resource of a type,
// existing or not (KIP-679). Rights implied by another operation do not count.
func (a *Authorizer) AllowedOnAny(x *Index, s Subject, op Operation, kind ResourceType) bool {
	if a.isSuperUser(s) || a.allowIfNoEntry && !x.covers(kind, "") {
		return true
	}
	own, everyone := x.principals[s.Principal].forType(kind), x.everyone.forType(kind)
	sets := []*rules{own, everyone}
	d := denials{host: s.Host, op: op, sets: sets}
	if d.wildcard() {
		return false
	}
	for _, r := range sets {
		if r != nil && (r.wildcard != nil && r.wildcard.forHost(s.Host).allow.Has(op) || r.allowsOne(&d)) {
			return true
		}
	}
	return false
}

// Administrable reports whether any principal can change entries: a super user, or one
// allowed to alter the cluster.
func (a *Authorizer) Administrable(x *Index) bool {
	if len(a.super) > 0 || a.allowIfNoEntry && !x.covers(Cluster, ClusterName) {
		return true
	}
	return slices.ContainsFunc(x.entries, func(e Entry) bool {
		return e.Resource == Cluster && e.Permission == Allow && granted(e.Operation).Has(Alter)
	})
}

func (a *Authorizer) isSuperUser(s Subject) bool { return a.super[s.Principal] || a.trusted[s] }

// covers reports whether any entry matches a resource.
func (x *Index) covers(kind ResourceType, name string) bool {
	var m masks
	x.resources.collect(&m, "", kind, name)
	return m.found
}

func (t *byType) forType(kind ResourceType) *rules {
	if t == nil || kind < 0 || kind > User {
		return nil
	}
	return t[kind]
}

// denials looks up a subject's deny entries for one operation and resource type.
type denials struct {
	host string
	op   Operation
	sets []*rules
}

func (d *denials) denies(n *node) bool { return n != nil && n.forHost(d.host).deny.Has(d.op) }

func (d *denials) wildcard() bool {
	return slices.ContainsFunc(d.sets, func(r *rules) bool { return r != nil && d.denies(r.wildcard) })
}

// prefix reports whether a prefix of name is denied.
func (d *denials) prefix(name string) bool {
	for _, r := range d.sets {
		if r == nil {
			continue
		}
		for i := r.longest(name); i >= 0; i = r.prefixes[i].shorter {
			if d.denies(r.prefixes[i].node) {
				return true
			}
		}
	}
	return false
}

func (d *denials) literal(name string) bool {
	return slices.ContainsFunc(d.sets, func(r *rules) bool { return r != nil && d.denies(r.literal[name]) })
}

// allowsOne reports whether r allows a name or prefix that is not entirely denied.
func (r *rules) allowsOne(d *denials) bool {
	for name, n := range r.literal {
		if n.forHost(d.host).allow.Has(d.op) && !d.literal(name) && !d.prefix(name) {
			return true
		}
	}
	for i := range r.prefixes {
		p := &r.prefixes[i]
		if p.node.forHost(d.host).allow.Has(d.op) && !d.prefix(p.name) {
			return true
		}
	}
	return false
}
