package client

import (
	"log/slog"
)

// TopicPartition names one partition of a topic.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// Options configures a Client. The zero value is useful.
type Options struct {
	// Logger logs prolonged retries; nil means slog.Default().
	Logger *slog.Logger
}

// Client talks to one cluster and holds the metadata cache that its fetchers and producers
// share. It starts no goroutines, needs no closing and is safe for concurrent use.
type Client struct {
	cluster Cluster
	logger  *slog.Logger
	meta    *metadata
}

// New returns a client of a cluster.
func New(cluster Cluster, o Options) *Client {
	logger := o.Logger
	if logger == nil {
		logger = slog.Default()
	}
	return &Client{cluster: cluster, logger: logger, meta: newMetadata()}
}

// Cluster returns the cluster passed to New.
func (c *Client) Cluster() Cluster { return c.cluster }
