package pipelines

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// mayDescribe checks that the caller can see a pipeline's counters. Through Kafka's protocol, the
// offsets of its group reveal about as much.
func mayDescribe(ctx context.Context, r *api.Request, g *dsl.Graph) error {
	if r.Unrestricted {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	_, err := r.Client().FetchOffsets(ctx, g.Name, false)
	if errors.Is(err, client.ErrNotAuthorized) {
		return forbidden(r, "describe on group "+g.Name)
	}
	return err
}

// mayRead checks that the caller can also see the pipeline's rows, errors and YAML.
func mayRead(ctx context.Context, r *api.Request, local *run) error {
	g := local.graph
	if err := mayDescribe(ctx, r, g); err != nil || r.Unrestricted {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	topics := append(guardingTopics(g), local.pipeline.MatchedTopics()...)
	rights, err := r.Client().TopicRights(ctx, topics...)
	if err != nil {
		return err
	}
	missing := slices.DeleteFunc(topics, func(t string) bool { return rights[t].Allowed&client.ReadOperation != 0 })
	switch {
	case len(missing) == 0:
		return nil
	case slices.ContainsFunc(missing, func(t string) bool { return rights[t].Allowed == 0 }): // even its name is private
		return forbidden(r, "read on every topic of pipeline "+g.Name)
	}
	return forbidden(r, "read on topic "+g.Hide(strings.Join(missing, ", ")))
}

// mayReadState checks that the caller can read the pipeline's tables. Its changelog holds the same values.
func mayReadState(ctx context.Context, r *api.Request, g *dsl.Graph) error {
	if r.Unrestricted {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	changelog := g.Name + topicname.ChangelogSuffix
	rights, err := r.Client().TopicRights(ctx, changelog)
	if err == nil && rights[changelog].Allowed&client.ReadOperation == 0 {
		return forbidden(r, "read on topic "+changelog)
	}
	return err
}

// guardingTopics returns the topics that a pipeline reads and writes. Other sources, such as
// files, have no ACLs, so the topic that holds their positions stands in for them, and for topics that rows choose
// or patterns have yet to match.
func guardingTopics(g *dsl.Graph) []string {
	var topics []string
	for _, n := range g.Nodes {
		switch {
		case n.Kind == dsl.Source && connector.LogTopic(n.Source) != "":
			selected := connector.LogTopics(n.Source)
			topics = append(topics, selected.Names()...)
			if selected.HasPatterns() {
				topics = append(topics, g.Name+topicname.SplitsSuffix)
			}
		case n.Kind == dsl.Source, n.Kind == dsl.Sink && n.Sink.TopicPrefix != "":
			topics = append(topics, g.Name+topicname.SplitsSuffix)
		case n.Kind == dsl.Sink && n.Sink.Topic != "":
			topics = append(topics, n.Sink.Topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

func forbidden(r *api.Request, right string) error {
	return api.Errorf(http.StatusForbidden, "%s needs %s; an administrator can grant it with millrace acl create", r.Principal, right)
}

func denied(err error) bool {
	p, ok := errors.AsType[*api.Problem](err)
	return ok && p.Status == http.StatusForbidden
}
