package acl

import (
	"fmt"
	"strings"
)

// Filter selects entries for DescribeAcls and DeleteAcls. Nil and Any fields match all.
type Filter struct {
	Resource ResourceType
	// Name is compared according to Pattern.
	Name *string
	// Pattern Literal or Prefixed selects entries of that type with exactly that name, and
	// AnyPattern those of either type. Match selects all entries that apply to the named
	// resource: literal, prefixed and wildcard.
	Pattern    PatternType
	Principal  *string
	Host       *string
	Operation  Operation
	Permission Permission
}

// Check validates f. The error text is meant for the client.
func (f *Filter) Check() error {
	switch {
	case f.Resource < AnyResource || f.Resource > User:
		return fmt.Errorf("invalid resource type %s in a filter", f.Resource)
	case f.Pattern < AnyPattern || f.Pattern > Prefixed:
		return fmt.Errorf("invalid pattern type %s in a filter", f.Pattern)
	case f.Operation < AnyOperation || f.Operation > TwoPhaseCommit:
		return fmt.Errorf("invalid operation %s in a filter", f.Operation)
	case f.Permission < AnyPermission || f.Permission > Allow:
		return fmt.Errorf("invalid permission %s in a filter", f.Permission)
	}
	return nil
}

// Matches reports whether f selects e. Both must be valid.
func (f *Filter) Matches(e Entry) bool {
	return (f.Resource == AnyResource || f.Resource == e.Resource) &&
		(f.Operation == AnyOperation || f.Operation == e.Operation) &&
		(f.Permission == AnyPermission || f.Permission == e.Permission) &&
		(f.Principal == nil || *f.Principal == e.Principal) &&
		(f.Host == nil || *f.Host == e.Host) &&
		f.matchesPattern(e)
}

func (f *Filter) matchesPattern(e Entry) bool {
	switch {
	case (f.Pattern == Literal || f.Pattern == Prefixed) && f.Pattern != e.Pattern:
		return false
	case f.Name == nil:
		return true
	case f.Pattern != Match:
		return *f.Name == e.Name
	case e.Pattern == Prefixed:
		return strings.HasPrefix(*f.Name, e.Name)
	}
	return *f.Name == e.Name || e.Name == AnyName
}
