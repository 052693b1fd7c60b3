package held

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
)

// ShareMetadata returns a cluster for the first requests about a topic. A query asks for its rights, partitions and
// leaders in a row, and round trips are most of what a small query costs. So one response serves all three.
//
// It is not used again once a broker has been addressed, since that one's errors ask for newer metadata.
func ShareMetadata(cluster client.Cluster, topic string) client.Cluster {
	return client.FailUnreadable(&sharedMetadata{Cluster: cluster, topic: topic})
}

type sharedMetadata struct {
	client.Cluster
	topic string

	mu       sync.Mutex
	response *kmsg.MetadataResponse // guarded by mu
	outdated bool                   // guarded by mu
}

// Request implements client.Cluster.
func (s *sharedMetadata) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	s.mu.Lock()
	response, outdated := s.response, s.outdated
	s.mu.Unlock()
	metadata, ok := req.(*kmsg.MetadataRequest)
	switch {
	case !ok || outdated || len(metadata.Topics) != 1 || *metadata.Topics[0].Topic != s.topic:
		return s.Cluster.Request(ctx, req)
	case response != nil:
		return response, nil
	}
	metadata.IncludeTopicAuthorizedOperations = true
	response, err := metadata.RequestWith(ctx, s.Cluster)
	if err != nil {
		return nil, err
	}
	if hasAllLeaders(response) { // or the caller waits for another answer
		s.mu.Lock()
		s.response = response
		s.mu.Unlock()
	}
	return response, nil
}

// Broker implements client.Cluster.
func (s *sharedMetadata) Broker(id int32) kmsg.Requestor {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outdated = true
	return s.Cluster.Broker(id)
}

func hasAllLeaders(r *kmsg.MetadataResponse) bool {
	leaderless := func(p kmsg.MetadataResponseTopicPartition) bool { return p.ErrorCode != 0 || p.Leader < 0 }
	return r.ErrorCode == 0 && len(r.Topics) == 1 && r.Topics[0].ErrorCode == 0 && !slices.ContainsFunc(r.Topics[0].Partitions, leaderless)
}
