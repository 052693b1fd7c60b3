package access

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
)

func TestMissingRights(t *testing.T) {
	const read, write = client.ReadOperation, client.WriteOperation
	needs := Needs{Pipeline: "p", Principal: "User:CN=a b", TransactionalID: "p/0", Topics: []plan.Topic{
		plan.Compacted("p.splits"), {Name: "in", Reads: true}, {Name: "out", Writes: true},
	}}
	all := map[string]client.TopicRights{"p.splits": {Allowed: read | write}, "in": {Allowed: read}, "out": {Allowed: write}}
	with := func(topic string, rights client.TopicRights) map[string]client.TopicRights {
		have := maps.Clone(all)
		have[topic] = rights
		return have
	}
	const group, id = "read --group p", "write --transactional-id p/0"
	for _, c := range []struct {
		name string
		err  error
		want []string
	}{
		{"all are granted", needs.Check(all), nil},
		{"a topic does not exist yet", needs.Check(with("out", client.TopicRights{Missing: true})), nil},
		{"a sink may only read", needs.Check(with("out", client.TopicRights{Allowed: read})), []string{"write --topic out", group, id}},
		{"an internal topic is hidden", needs.Check(with("p.splits", client.TopicRights{})), []string{"create,read,write --topic p.splits", group, id}},
		{"a topic may not be created", needs.Explain(kerr.TopicAuthorizationFailed, with("out", client.TopicRights{Missing: true, Allowed: write}), true), []string{"create --topic out"}},
		{"the group is denied", needs.Explain(kerr.GroupAuthorizationFailed, all, true), []string{group}},
		{"the ID is denied, and topics cannot be checked", needs.Explain(kerr.TransactionalIDAuthorizationFailed, nil, true), []string{id}},
		{"the worker has not joined yet", needs.Explain(kerr.GroupAuthorizationFailed, all, false), []string{group, id}},
	} {
		var got []string
		if missing, ok := errors.AsType[*RightsMissing](c.err); ok {
			for _, command := range missing.Commands() {
				got = append(got, strings.TrimPrefix(command, "millrace acl create --allow 'User:CN=a b' --operation "))
			}
		}
		if !slices.Equal(got, c.want) || (c.err == nil) != (c.want == nil) {
			t.Errorf("%s: %v; want %q", c.name, c.err, c.want)
		}
	}
}
