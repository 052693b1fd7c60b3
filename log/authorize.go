package log

import (
	"errors"

	"github.com/millrace/millrace/log/internal/acl"
)

// EnginePrincipal is the principal of an engine in the node's process, where it is allowed
// everything. A network client of that name gets only what ACLs grant it.
const EnginePrincipal = "User:millrace-engine"

// inProcess is the host of Sessions. It cannot collide with an address.
const inProcess = "in-process"

// policy returns the authorization rules that apply in addition to ACLs.
func (o *Options) policy() acl.Policy {
	return acl.Policy{
		SuperUsers:     o.SuperUsers,
		AllowIfNoEntry: o.AllowIfNoACL,
		Trusted:        []acl.Subject{{Principal: EnginePrincipal, Host: inProcess}},
	}
}

var errNoAdministrator = errors.New("authorization is on, but no principal can create ACLs: " +
	"there is no super user, and no ACL allows ALTER on the cluster; name a super user (Options.SuperUsers, --super-user User:NAME)")

// authorizer returns the node's authorizer, or nil if authorization is off.
func (n *Node) authorizer() (*acl.Authorizer, error) {
	if !n.opts.Authorize {
		return nil, nil
	}
	a := acl.NewAuthorizer(n.opts.policy())
	if !a.Administrable(n.meta.Image().ACLs()) {
		return nil, errNoAdministrator
	}
	return a, nil
}
