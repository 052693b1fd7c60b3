package sinktest

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// Topics returns the last committed value of each key in the topics schema.TABLE, by table.
func Topics(t testing.TB, c *client.Client, schema string) (map[string][]string, error) {
	topics, err := c.ListTopics(t.Context())
	tables := map[string][]string{}
	for _, topic := range topics {
		if table, ok := strings.CutPrefix(topic.Name, schema+"."); ok && err == nil && table != "millrace_tables" {
			tables[table], err = lastValues(t, c, topic)
		}
	}
	return tables, err
}

func lastValues(t testing.TB, c *client.Client, topic *client.Topic) ([]string, error) {
	from, to, err := logrange.Bounds(t.Context(), c, client.LastStable, logrange.Partitions(topic.Name, len(topic.Partitions))...)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	reader := logrange.Reader{Client: c, Options: client.FetcherOptions{Isolation: client.ReadCommitted, MaxWait: time.Millisecond}}
	err = reader.Read(t.Context(), from, to, func(_ client.TopicPartition, r *client.Records) error {
		values[string(r.Key)] = string(r.Value)
		if r.Value == nil {
			delete(values, string(r.Key))
		}
		return nil
	})
	return slices.Collect(maps.Values(values)), err
}
