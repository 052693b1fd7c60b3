// Package logapi serves the log's part of the console's API: topics, records, groups, nodes,
// users and ACLs. It parses requests and chooses statuses; logview and search do the work.
//
// A response that lacks some node's share still has status 200. Its "missing" gives the causes.
package logapi

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/kafka/logview"
)

// nodeTimeout is how long a page waits for a node before it is shown without that node's share.
const nodeTimeout = 3 * time.Second

// object is a JSON object that wraps results.
type object = map[string]any

// Routes returns the operations.
func Routes() []api.Route {
	const record = "GET /v1/topics/{topic}/partitions/{partition}/records/{offset}"
	reads, counts := make(readSlots, maxReads), &counter{}
	return []api.Route{
		route("GET /v1/topics", counts.listTopics),
		route("GET /v1/topics/{topic}", counts.getTopic),
		route("GET /v1/topics/{topic}/settings", getSettings),
		route("GET /v1/topics/{topic}/records", reads.limit(searchRecords)),
		route(record, reads.limit(getRecord)),
		route(record+"/{part}", reads.limit(downloadRecord)),
		route("GET /v1/groups", listGroups),
		route("GET /v1/groups/{group}", getGroup),
		route("GET /v1/groups/{group}/reset", reads.limit(previewReset)),
		route("POST /v1/groups/{group}/reset", applyReset),
		route("GET /v1/nodes", listNodes),
		route("GET /v1/partitions", listPartitions),
		route("GET /v1/users", listUsers),
		route("GET /v1/acls", listACLs),
	}
}

// handler gets a view of the topic in the request's path, or else of the whole cluster.
type handler func(*api.Request, *logview.View) (any, error)

func route(pattern string, handle handler) api.Route {
	return api.Route{Pattern: pattern, Handle: func(r *api.Request) (any, error) {
		v, err := logview.Open(r.Context(), r.Cluster, logview.Options{Timeout: nodeTimeout, Topic: r.PathValue("topic"), HideSplits: true})
		if err != nil {
			return nil, err
		}
		return handle(r, v)
	}}
}

// countedTopic is a topic with the number of its records, if that is known.
type countedTopic struct {
	logview.Topic
	Committed *int64 `json:"committed_records,omitempty"`
}

func (c *counter) listTopics(r *api.Request, v *logview.View) (any, error) {
	partitions := v.Partitions(r.Context())
	summed := v.SumUp(r.Context(), partitions)
	// Internal topics grow with every commit, and would leave no reading for the others.
	internal := map[string]bool{}
	for _, t := range summed {
		internal[t.Name] = t.Internal
	}
	counts := c.count(r.Context(), r.Client(), v, slices.DeleteFunc(partitions, func(p logview.Partition) bool { return internal[p.Topic] }))
	topics := make([]countedTopic, len(summed))
	for i, t := range summed {
		topics[i] = countedTopic{t, counts[t.Name]}
	}
	return object{"topics": topics, "missing": v.Missing()}, nil
}

func (c *counter) getTopic(r *api.Request, v *logview.View) (any, error) {
	if _, err := v.Select(r.PathValue("topic")); err != nil {
		return nil, err
	}
	partitions := v.Partitions(r.Context())
	topic := object{"partitions": partitions, "missing": v.Missing()}
	if n := c.count(r.Context(), r.Client(), v, partitions)[r.PathValue("topic")]; n != nil {
		topic["committed_records"] = n
	}
	return topic, nil
}

func getSettings(r *api.Request, v *logview.View) (any, error) {
	if _, err := v.Select(r.PathValue("topic")); err != nil {
		return nil, err
	}
	settings, err := v.Settings(r.Context(), r.PathValue("topic"))
	return object{"settings": settings}, err
}

func listPartitions(r *api.Request, v *logview.View) (any, error) {
	partitions := v.Partitions(r.Context())
	return object{"partitions": partitions, "missing": v.Missing()}, nil
}

func listNodes(r *api.Request, v *logview.View) (any, error) {
	cluster := v.Cluster(r.Context())
	return struct {
		logview.Cluster
		Missing []string `json:"missing"`
	}{cluster, v.Missing()}, nil
}

func listUsers(r *api.Request, v *logview.View) (any, error) {
	users, err := v.Users(r.Context())
	return object{"users": users}, err
}

func listACLs(r *api.Request, v *logview.View) (any, error) {
	acls, enforced, err := v.ACLs(r.Context())
	return object{"acls": acls, "enforced": enforced}, err
}
