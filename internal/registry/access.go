package registry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/net/httpguard"
	"github.com/millrace/millrace/internal/registry/internal/catalog"
)

// Access decides who can use a Handler. The zero value admits nobody.
type Access struct {
	// Anonymous admits callers without a password as User:ANONYMOUS. Unless Public is set, they must name
	// this machine as the host and must not come through a proxy.
	Anonymous, Public bool
	// Authenticate, if not nil, checks a password, and throttles guessing. It returns
	// client.ErrAuthentication for a wrong one.
	Authenticate func(ctx context.Context, user, password, host string) error
	// As returns the log as a principal sees it from an IP address, whose ACLs then apply. If As is nil,
	// everyone who gets in has all rights.
	As func(principal, host string) client.Cluster
}

type gate struct {
	Access
	pending httpguard.Pending
}

// admit authenticates a request. Wrong credentials never fall back to anonymous.
func (g *gate) admit(r *http.Request) (*rights, error) {
	who, host := &rights{principal: "User:ANONYMOUS"}, httpguard.RemoteHost(r)
	user, password, hasPassword := r.BasicAuth()
	_, local := httpguard.Host(r)
	switch {
	case httpguard.CrossOrigin(r):
		return nil, catalog.Errorf(forbidden, "The request comes from a web page of another origin")
	case hasPassword && g.Authenticate != nil:
		if err := g.checkPassword(r.Context(), user, password, host); err != nil {
			return nil, err
		}
		who.principal = "User:" + user
	case g.Anonymous && r.Header.Get("Authorization") == "" && (g.Public || local && !httpguard.Proxied(r)):
	case g.Authenticate != nil:
		return nil, catalog.Errorf(unauthorized, "Log in with a user of the log, by basic authentication")
	default:
		return nil, catalog.Errorf(forbidden, "The node has no users, so this registry takes no credentials, and serves only direct requests to localhost")
	}
	if g.As != nil {
		who.cluster = g.As(who.principal, host)
	}
	return who, nil
}

func (g *gate) checkPassword(ctx context.Context, user, password, host string) error {
	if !g.pending.Begin(host) {
		return catalog.Errorf(http.StatusTooManyRequests, "Too many passwords are being checked at once; try again")
	}
	defer g.pending.End(host)
	err := g.Authenticate(ctx, user, password, host)
	if errors.Is(err, client.ErrAuthentication) {
		return catalog.Errorf(unauthorized, "The user or the password is wrong")
	}
	return err
}

// right is the ACL operation that a request needs: on topic t for the subjects t-key and t-value, and on the
// cluster for other subjects and for the registry's defaults.
type right struct{ topic, cluster kmsg.ACLOperation }

var (
	anyone      = right{}
	toRead      = right{kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribe}
	toRegister  = right{kmsg.ACLOperationWrite, kmsg.ACLOperationAlter}
	toDelete    = right{kmsg.ACLOperationDelete, kmsg.ACLOperationAlter}
	toConfigure = right{kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationAlter}
)

// rights asks the brokers what a caller can do, so that there is no second set of rules.
type rights struct {
	principal string
	cluster   client.Cluster // nil for all rights
}

// topicOf returns the topic whose ACLs a subject has, or "".
func topicOf(subject string) string {
	for _, suffix := range []string{"-value", "-key"} {
		if topic, ok := strings.CutSuffix(subject, suffix); ok && topicname.Valid(topic) {
			return topic
		}
	}
	return ""
}

// require returns an error unless the caller has a right to a subject, or with "" to the registry.
func (r *rights) require(ctx context.Context, need right, subject string) error {
	allowed, err := r.filter(ctx, need, []string{subject})
	if err != nil || len(allowed) > 0 {
		return err
	}
	operation, resource := need.cluster, "cluster"
	if topic := topicOf(subject); topic != "" {
		operation, resource = need.topic, "topic "+topic
	}
	return catalog.Errorf(forbidden, "%s needs an ACL: millrace acl create --allow PRINCIPAL --operation %s --%s", r.principal, strings.ToLower(operation.String()), resource)
}

// topicsPerRequest keeps a question about rights within the brokers' limits.
const topicsPerRequest = 1000

// filter returns the subjects to which the caller has a right.
func (r *rights) filter(ctx context.Context, need right, subjects []string) ([]string, error) {
	if r.cluster == nil {
		return subjects, nil
	}
	topics := map[string]client.Operations{}
	for chunk := range slices.Chunk(subjects, topicsPerRequest) {
		if err := r.ask(ctx, chunk, topics); err != nil {
			return nil, fmt.Errorf("check the rights of %s: %w", r.principal, err)
		}
	}
	return slices.DeleteFunc(slices.Clone(subjects), func(subject string) bool {
		if topic := topicOf(subject); topic != "" {
			return topics[topic]&(1<<need.topic) == 0
		}
		return topics[""]&(1<<need.cluster) == 0
	}), nil
}

// ask adds the caller's operations on the subjects' topics to found, and those on the cluster under "".
func (r *rights) ask(ctx context.Context, subjects []string, found map[string]client.Operations) error {
	var topics []string
	for _, subject := range subjects {
		topics = append(topics, topicOf(subject))
	}
	if slices.Contains(topics, "") {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeClusterAuthorizedOperations = true
		resp, err := req.RequestWith(ctx, r.cluster)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return err
		}
		found[""] = client.Operations(resp.ClusterAuthorizedOperations)
	}
	if topics = slices.DeleteFunc(topics, func(t string) bool { return t == "" }); len(topics) == 0 {
		return nil
	}
	all, err := client.New(r.cluster, client.Options{}).TopicRights(ctx, topics...)
	for topic, rights := range all {
		found[topic] = rights.Allowed
	}
	return err
}
