// Package access works out which ACLs a pipeline lacks, and the commands that grant them. It makes no request.
package access

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/text/shell"
)

// permission is an ACL that a pipeline needs.
type permission struct {
	operations string // value of --operation: "read,write"
	resource   string // name of the resource flag: topic, group or transactional-id
	name       string
}

// RightsMissing is the error of a pipeline that lacks ACLs.
type RightsMissing struct {
	Pipeline  string
	Principal string // "" if unknown
	Action    string // what a command was doing to the pipeline, such as "deleting"; "" for the pipeline's own run
	Cause     error  // the denied request; nil if the startup check failed

	permissions []permission // empty if they cannot be determined
}

func (e *RightsMissing) Error() string {
	s := fmt.Sprintf("pipeline %s lacks rights on the log", e.Pipeline)
	if e.Action != "" {
		s = fmt.Sprintf("%s pipeline %s needs more rights on the log", e.Action, e.Pipeline)
	}
	if e.Cause != nil {
		s += ": " + e.Cause.Error()
	}
	if len(e.permissions) == 0 {
		return s
	}
	s += "; an administrator can grant them with"
	for _, c := range e.Commands() {
		s += "\n  " + c
	}
	return s
}

// Unwrap returns client.ErrNotAuthorized and the cause.
func (e *RightsMissing) Unwrap() []error { return []error{client.ErrNotAuthorized, e.Cause} }

// Commands returns commands that grant the missing ACLs, one per operation set and resource type.
func (e *RightsMissing) Commands() []string {
	principal := cmp.Or(e.Principal, "User:NAME")
	var commands []string
	at := map[[2]string]int{}
	for _, r := range e.permissions {
		kind := [2]string{r.operations, r.resource}
		i, ok := at[kind]
		if !ok {
			i = len(commands)
			at[kind] = i
			commands = append(commands, "millrace acl create --allow "+shell.Quote(principal)+" --operation "+r.operations)
		}
		commands[i] += " --" + r.resource + " " + shell.Quote(r.name)
	}
	return commands
}

// Needs lists what a pipeline must be allowed to use.
type Needs struct {
	Pipeline        string   // also the name of its group
	Principal       string   // "" if unknown
	TransactionalID string   // "" if it has no transactions
	IntakeIDs       []string // the transactional IDs of its sources
	ShardIDs        []string // the transactional IDs of the shards other than 0
	Topics          []plan.Topic
}

// TopicNames returns the topics whose rights the caller must look up for Check, CheckTopics and Explain.
func (a Needs) TopicNames() (all []string) {
	for _, t := range a.Topics {
		all = append(all, t.Name)
	}
	return all
}

// Check verifies topic ACLs at startup, as far as the broker reports them. Otherwise a sink might
// fail only hours later, at its first row.
func (a Needs) Check(have map[string]client.TopicRights) error {
	permissions := a.missingOnTopics(have, nil)
	if len(permissions) == 0 {
		return nil
	}
	return &RightsMissing{Pipeline: a.Pipeline, Principal: a.Principal, permissions: a.withMembership(permissions)}
}

// CheckTopics is Check for a user that needs neither the group nor a transactional ID.
func (a Needs) CheckTopics(have map[string]client.TopicRights) error {
	if permissions := a.missingOnTopics(have, nil); len(permissions) > 0 {
		return &RightsMissing{Pipeline: a.Pipeline, Principal: a.Principal, permissions: permissions}
	}
	return nil
}

// Explain adds the missing ACLs to an authorization error. have is nil if the topics' rights are unknown. joined is
// whether the worker has already used its group and its transactional ID.
func (a Needs) Explain(cause error, have map[string]client.TopicRights, joined bool) *RightsMissing {
	if denied, ok := errors.AsType[*connector.WriterDenied](cause); ok {
		return &RightsMissing{Pipeline: a.Pipeline, Principal: a.Principal, Cause: cause, permissions: toDescribe(denied.Pipeline)}
	}
	var permissions []permission
	if have != nil {
		permissions = a.missingOnTopics(have, cause)
	}
	switch {
	case !joined: // the pipeline will need the group and the transactional IDs next
		permissions = a.withMembership(permissions)
	case errors.Is(cause, kerr.GroupAuthorizationFailed):
		permissions = append(permissions, permission{"read", "group", a.Pipeline})
	case errors.Is(cause, kerr.TransactionalIDAuthorizationFailed):
		for _, id := range append([]string{a.TransactionalID}, a.ShardIDs...) {
			permissions = append(permissions, permission{"write", "transactional-id", id})
		}
	}
	return &RightsMissing{Pipeline: a.Pipeline, Principal: a.Principal, Cause: cause, permissions: permissions}
}

// toDescribe returns the ACLs with which a reader sees the commits of an upstream pipeline.
func toDescribe(pipeline string) []permission {
	permissions := []permission{{"describe", "group", pipeline}}
	for _, topic := range connector.CommitTopics(pipeline) {
		permissions = append(permissions, permission{"describe", "topic", topic})
	}
	return permissions
}

// withMembership adds the group and transactional ID ACLs, which cannot be checked before use.
func (a Needs) withMembership(permissions []permission) []permission {
	permissions = append(permissions, permission{"read", "group", a.Pipeline})
	if a.TransactionalID == "" {
		return permissions
	}
	for _, id := range slices.Concat([]string{a.TransactionalID}, a.ShardIDs, a.IntakeIDs) {
		permissions = append(permissions, permission{"write", "transactional-id", id})
	}
	return permissions
}

// missingOnTopics returns the topic ACLs that the pipeline lacks. If cause is a topic
// authorization error, it also covers topics that do not exist yet.
func (a Needs) missingOnTopics(have map[string]client.TopicRights, cause error) []permission {
	rejected := errors.Is(cause, kerr.TopicAuthorizationFailed)
	var permissions []permission
	for _, t := range a.Topics {
		has := have[t.Name]
		lacks := operations(t) &^ has.Allowed
		hidden := has.Allowed == 0 && !has.Missing
		if has.Missing && has.Allowed == 0 { // the broker reports no rights on a missing topic
			lacks = 0
		}
		if has.Missing && rejected || hidden && t.Own { // a topic that the ACLs hide may have to be created too
			lacks |= client.CreateOperation &^ has.Allowed
		}
		if lacks != 0 {
			permissions = append(permissions, permission{operationNames(lacks), "topic", t.Name})
		}
	}
	return permissions
}

func operations(t plan.Topic) (o client.Operations) {
	if t.Reads {
		o |= client.ReadOperation
	}
	if t.Writes {
		o |= client.WriteOperation
	}
	if t.Trims {
		o |= client.DeleteOperation
	}
	return o
}

func operationNames(o client.Operations) string {
	var names []string
	for _, op := range []struct {
		client.Operations
		name string
	}{{client.CreateOperation, "create"}, {client.DeleteOperation, "delete"}, {client.ReadOperation, "read"}, {client.WriteOperation, "write"}} {
		if o&op.Operations != 0 {
			names = append(names, op.name)
		}
	}
	return strings.Join(names, ",")
}
