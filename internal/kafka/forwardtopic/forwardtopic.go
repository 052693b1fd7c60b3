// Package forwardtopic chooses the settings of a new topic for forwarded records.
package forwardtopic

import (
	"context"
	"errors"
	"maps"

	"github.com/millrace/millrace/log/client"
)

// Spec returns how to create a topic for the records of sources. They keep their partitions and timestamps, so it
// gets the most partitions among them, and their retention where they agree. An existing topic may differ.
func Spec(ctx context.Context, c *client.Client, name string, sources []string) (client.TopicSpec, error) {
	spec := client.TopicSpec{Name: name}
	if _, err := c.DescribeTopic(ctx, name); !errors.Is(err, client.ErrUnknownTopic) {
		return spec, err
	}
	for _, source := range sources {
		t, err := c.DescribeTopic(ctx, source)
		if errors.Is(err, client.ErrUnknownTopic) {
			continue // it will get the defaults too
		} else if err != nil {
			return spec, err
		}
		spec.Partitions = max(spec.Partitions, int32(len(t.Partitions)))
		configs, err := c.TopicConfigs(ctx, source)
		if err != nil && !errors.Is(err, client.ErrNotAuthorized) {
			return spec, err
		}
		if spec.Tuning == nil {
			spec.Tuning = map[string]string{"cleanup.policy": configs["cleanup.policy"], "retention.ms": configs["retention.ms"]}
		}
		maps.DeleteFunc(spec.Tuning, func(key, value string) bool { return value == "" || value != configs[key] })
	}
	return spec, nil
}
