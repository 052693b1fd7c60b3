// Package acl authorizes requests with the semantics of Kafka's StandardAuthorizer. An
// entry allows or denies a principal an operation on a resource from a host. Anything not
// allowed is denied.
//
//	index := acl.NewIndex(entries)
//	authorizer := acl.NewAuthorizer(acl.Policy{SuperUsers: []string{"User:admin"}})
//	alice := acl.Subject{Principal: "User:alice", Host: "10.0.0.7"}
//	if !authorizer.Allowed(index, alice, acl.Read, acl.Topic, "clicks") { ... }
//
// The package is pure and independent of the wire protocol and of storage. It also maps
// client certificates to principals (PrincipalRules).
package acl

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// AnyName is the wildcard for an entry's resource name or host.
const AnyName = "*"

// Everyone is the wildcard principal.
const Everyone = "User:*"

// maxTextBytes limits a name, principal or host, far above real use. Kafka has no limit.
const maxTextBytes = 4 << 10

// Entry is Kafka's AclBinding: an access control entry and its resource pattern. Equal
// entries count as one.
type Entry struct {
	Resource   ResourceType
	Name       string
	Pattern    PatternType // Literal or Prefixed
	Principal  string      // such as User:alice, or Everyone
	Host       string      // an IP address, or AnyName
	Operation  Operation
	Permission Permission
}

// Compare orders entries by resource pattern first.
func (e Entry) Compare(o Entry) int {
	return cmp.Or(cmp.Compare(e.Resource, o.Resource), cmp.Compare(e.Name, o.Name), cmp.Compare(e.Pattern, o.Pattern),
		cmp.Compare(e.Principal, o.Principal), cmp.Compare(e.Host, o.Host),
		cmp.Compare(e.Operation, o.Operation), cmp.Compare(e.Permission, o.Permission))
}

// Check validates e. The error text is meant for the client.
func (e Entry) Check() error {
	switch {
	case e.Resource < Topic || e.Resource > User:
		return fmt.Errorf("invalid resource type %s", e.Resource)
	case e.Pattern != Literal && e.Pattern != Prefixed:
		return fmt.Errorf("invalid pattern type %s: an entry is LITERAL or PREFIXED", e.Pattern)
	case e.Operation < AllOperations || e.Operation > TwoPhaseCommit:
		return fmt.Errorf("invalid operation %s", e.Operation)
	case e.Permission != Deny && e.Permission != Allow:
		return fmt.Errorf("invalid permission %s: an entry is ALLOW or DENY", e.Permission)
	case e.Resource == Cluster && e.Name != ClusterName:
		return fmt.Errorf("the only name of a CLUSTER resource is %s", ClusterName)
	case e.Name == "":
		return errors.New("the resource name is empty; * stands for every name")
	case e.Host == "":
		return errors.New("the host is empty; * stands for every host")
	case len(e.Name) > maxTextBytes || len(e.Principal) > maxTextBytes || len(e.Host) > maxTextBytes:
		return fmt.Errorf("a name, principal or host is longer than %d bytes", maxTextBytes)
	}
	return CheckPrincipal(e.Principal)
}

// CheckPrincipal checks that s has the form type:name.
func CheckPrincipal(s string) error {
	kind, name, ok := strings.Cut(s, ":")
	if !ok || kind == "" || name == "" {
		return fmt.Errorf("%q is not a principal: write it as User:name", s)
	}
	return nil
}

// String formats the entry for display.
func (e Entry) String() string {
	return fmt.Sprintf("%s %s %s from %s on %s %s %q", e.Principal, e.Permission, e.Operation, e.Host, e.Pattern, e.Resource, e.Name)
}
